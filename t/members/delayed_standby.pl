# SPDX-License-Identifier: PostgreSQL
#
# A delayed standby takes only the reads that ask for it, and raises no alarm for its delay. Its faults are reported.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(uniq);
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaRouter;
use PgHaWire;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(nodes => [qw(london oslo paris rome)], http => 1, limit => 900,
    settings => "pg_ha.lease_duration = '2s'\npg_ha.max_read_age = '4s'\n");
my %replica = ('pg_ha.voter' => 'off');
my %delayed = (%replica, recovery_min_apply_delay => "'1h'");
$cluster->start_first;
$cluster->sql('london', 'CREATE ROLE app LOGIN; CREATE TABLE t AS SELECT 1 AS v; GRANT SELECT ON t TO app; '
    . q{SELECT ha_config_set('work_mem', '5MB')});
for my $name (qw(oslo paris rome)) {
    $cluster->clone($name, 'london');
    $cluster->write_node_settings($name, %replica) if $name eq 'oslo';
    $cluster->start($name);
}
my $hactl = PgHaCtl->new($cluster);
my @at_london = ('-d', $hactl->conninfo('london'));
my $port = $cluster->node('oslo')->{port};
my $drift = q{SELECT coalesce(problem, 'none') FROM ha_health WHERE "check" = 'config_drift'};

sub configure {
    $cluster->write_node_settings('oslo', @_);
    return $cluster->sql('oslo', 'SELECT pg_reload_conf()');
}
sub checks { return join ' ', map { PgHaHttp::status($cluster, 'oslo', $_) } qw(/replica /read-only /readiness); }

sub readers_of {
    my ($router) = @_;
    my @sessions = map { PgHaWire->new($router->read_port, user => 'app') } 1 .. 6;
    return join ' ', uniq sort map { $_->member } @sessions;
}

# Where the printed configurations name oslo.
sub listed_for {
    my %uris = ($hactl->run('uri', @at_london))[1] =~ /^(\w+) +(\S+)/mg;
    my %sections = ($hactl->run('haproxy', @at_london))[1] =~ /^listen (\w+)\n((?: .*\n)+)/mg;
    my %all = (%uris, %sections);
    return join ' ', grep { $all{$_} =~ /:$port\b/ } sort keys %all;
}

# -- the opposite: a read replica without a delay
my ($router, $asking) = map { PgHaRouter->new($cluster, options => $_) } [], [qw(--tag delayed --max-lag 1)];
$hactl->comes_to_say(0, qr/^healthy.*4 members/, 'the cluster is healthy', 'status', @at_london);
$cluster->until_true(60, 'oslo takes reads', sub { checks() eq '200 200 200' && readers_of($router) =~ /oslo/ });
is(listed_for(), 'primary reads replicas writes', 'a read replica is in all printed configurations');
is(readers_of($asking), 'london', 'and is not what --tag delayed asks for');

# -- reads
configure(%delayed);
$cluster->poll('oslo', 'SHOW recovery_min_apply_delay', '1h', 'oslo is delayed');
$cluster->sql('london', 'INSERT INTO t SELECT generate_series(2, 50000)');
$cluster->sql('london', q{SELECT ha_config_set('work_mem', '6MB')});
my ($end, %drifts) = time + 8;    # beyond the age limit, and the time that a member has to follow a change
$cluster->until_true(60, 'the drift has been watched', sub {
    $drifts{ $cluster->sql($_, $drift) } = 1 for qw(london oslo);
    return time > $end;
});
is(join(' ', grep { /oslo/ } keys %drifts), '', 'a change that waits for the delay is no drift');
is(checks(), '503 503 503', 'a delayed standby fails the health checks for reads');
is(readers_of($router), 'paris rome', 'the router avoids it');
is(listed_for(), 'primary writes', 'the printed configurations leave it out of their reads');
is(PgHaWire->new($port, user => 'app')->value('SELECT count(*) FROM t'), 1, 'a direct connection reads its old rows');
is(PgHaHttp::status($cluster, 'oslo', '/replica?tag_delayed=true'), 200, 'a health check can ask for it');
is(readers_of($asking), 'oslo', 'and so can a router, whatever the lag');
$cluster->sql('london', q{SELECT ha_fence('oslo')});
$cluster->until_true(60, 'that router leaves a fenced standby', sub { readers_of($asking) eq 'london' });
$cluster->sql('london', q{SELECT ha_unfence('oslo')});

# -- alarms
sub metric { return (PgHaHttp::ask($cluster, 'london', '/metrics'))[1] =~ /^pg_ha_member_$_[0]\{.*"oslo"\} (\S+)/m; }
is_deeply([ map { metric($_) } qw(apply_delay_seconds awaits_apply_delay) ], [ 3600, 0 ], 'alerts can see its delay');
$cluster->stop('oslo');
$cluster->start('oslo');
$cluster->poll('oslo', q{SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'}, 'RecoveryApplyDelay',
    'after a restart, oslo waits for its delay');
$cluster->poll('london', q{SELECT liveness, streaming FROM ha_members WHERE name = 'oslo'}, 'alive|f',
    'without a stream');
$hactl->comes_to_say(0, qr/^healthy.*oslo: .*streams after its delay/s, 'which is healthy', 'status', @at_london);
is_deeply([ metric('awaits_apply_delay') ], [1], 'also for alerts');
unlike(($hactl->run('doctor', @at_london))[1], qr/receives no WAL|not_ready/, 'and for the doctor');

# -- real faults
$cluster->sql('london', q{SELECT ha_config_set('work_mem', '7MB')});
configure(%delayed, 'pg_ha.replication_conninfo' => "'user=nobody'");
$hactl->comes_to_say(1, qr/! oslo .*cannot_log_in/, 'a failing login is reported at once', 'status', @at_london);
configure(%replica, recovery_min_apply_delay => "'1s'", 'pg_ha.replication_conninfo' => "'user=nobody'");
$hactl->comes_to_say(1, qr/! oslo does not stream/, 'and the missing stream after the delay', 'status', @at_london);
$cluster->poll('london', $drift, qr/oslo has configuration version 2 of 3/, 'a change that is overdue is drift');

done_testing();
