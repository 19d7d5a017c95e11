# SPDX-License-Identifier: PostgreSQL
#
# The primary has higher limits than the other members, which restart in place with them.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaWal qw(commit_rows own_reason rows_on);
use Test::More;

my $cluster = PgHaCluster->new(files => ['broken_host.so']);
my $dir = $cluster->dir;
$cluster->start_all;

sub restart_with {
    my ($name, %settings) = @_;
    $cluster->stop($name);
    $cluster->write_node_settings($name, %settings);
    $cluster->start($name);
    return;
}

sub has_limit {
    my ($name, $limit) = @_;
    $cluster->poll($name, 'SHOW max_connections', $limit, "$name runs with $limit connections");
    ok(PgHaCluster::is_running($cluster->postmaster($name)), 'under the same process ID');
    return;
}

sub set_restart_after_crash {
    my ($value, @names) = @_;
    for my $name (@names) {
        $cluster->sql($name, $_) for "ALTER SYSTEM SET restart_after_crash = $value", 'SELECT pg_reload_conf()';
    }
    return;
}

# While elections are paused, the primary is the primary again after its restart.
sub raise_on_paris {
    my ($limit) = @_;
    $cluster->wait_ready('paris');
    $cluster->sql('paris', 'SELECT ha_pause()');
    restart_with('paris', max_connections => $limit);
    $cluster->wait_primary('paris');
    $cluster->sql('paris', 'SELECT ha_resume()');
    return;
}

# Rome has a relative -D and a logging collector. Its file system cannot allocate, which matters at a new timeline.
mkdir "$dir/rome.faults" or die "mkdir: $!\n";
PgHaCluster::write_file("$dir/rome.faults/no-fallocate", 95);    # EOPNOTSUPP
$cluster->node('rome')->{command} =
    [ 'env', '-C', $dir, "LD_PRELOAD=$dir/broken_host.so", "$cluster->{bindir}/postgres", '-D', 'rome' ];
restart_with('rome', logging_collector => 'on', 'pg_ha.failover_priority' => 0);
$cluster->wait_standby_of('rome', 'london');

subtest 'the successor has a higher limit than the deposed primary and the standby' => sub {
    restart_with('paris', max_connections => 110);
    $cluster->wait_standby_of('paris', 'london');
    $cluster->wait_ready('london');
    commit_rows($cluster, 'london', 5);
    $cluster->poll_rows('paris', 'SELECT count(*) FROM acked', 5, 'paris has all rows');
    $cluster->freeze('london');
    $cluster->wait_primary('paris');
    $cluster->thaw('london');
    has_limit($_, 110) for qw(london rome);
    commit_rows($cluster, 'paris', 5);
    $cluster->poll_rows($_, 'SELECT count(*) FROM acked', 10, "$_ replays new commits") for qw(london rome);
    my @loggers = grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /^postgres: (?:sys)?logger/ }
        PgHaCluster::family($cluster->postmaster('rome'));
    is(scalar @loggers, 1, 'rome has one logging collector');
};

subtest 'two standbys take turns' => sub {
    raise_on_paris(120);
    has_limit($_, 120) for qw(london rome);
    my $epoch = sub { $cluster->sql($_[0], "SELECT extract(epoch FROM $_[1])") };
    my %started = map { $_ => $epoch->($_, 'pg_postmaster_start_time()') } qw(london rome);
    my ($first, $second) = sort { $started{$a} <=> $started{$b} } keys %started;
    my $streams = $epoch->($first, q{(SELECT backend_start FROM pg_stat_activity WHERE backend_type = 'walreceiver')});
    cmp_ok($started{$second}, '>', $streams, "$second has restarted only after $first was back");
};

subtest 'a standby with a broken configuration file keeps running' => sub {
    my $file = $cluster->data('london') . '/node.conf';
    PgHaCluster::append($file, "half an edit\n");
    raise_on_paris(130);
    $cluster->poll('london', own_reason, qr/120 here and 130 there\), but could not restart in place/, 'and says so');
    $cluster->stop('london');
    is(scalar(() = $cluster->log_text('london') =~ /130 there\): restarting in place/g), 1, 'it has tried once');
    $cluster->write_node_settings('london');
    $cluster->start('london');
    has_limit($_, 130) for qw(london rome);
};

subtest 'the primary dies while both standbys need its limits' => sub {
    set_restart_after_crash('off', qw(london rome));
    raise_on_paris(140);
    commit_rows($cluster, 'paris', 5);
    $cluster->poll($_, own_reason, qr/130 here and 140 there\): restart this server/, "$_ only reports it")
        for qw(london rome);
    $cluster->kill_everything('paris');
    $cluster->until_true(60, 'a standby is elected', sub {
        grep { $cluster->sql($_, q{SELECT to_role FROM ha_events WHERE code = 'role' ORDER BY number DESC LIMIT 1})
                eq 'promoting' } qw(london rome);
    });
    set_restart_after_crash('on', qw(london rome));
    has_limit($_, 140) for qw(london rome); # until then, the standby cannot confirm what the primary would return
    safety(is(rows_on($cluster, $cluster->wait_primary(qw(london rome))), 15,
        'the next primary has every acknowledged row'));
};
done_testing();
