# SPDX-License-Identifier: PostgreSQL
#
# A change that a failover interrupts is everywhere or nowhere.  A member that was away, rewound or cloned has the
# cluster's version before it admits clients, unless it is delayed.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaSession;
use Test::More;

my $cluster = PgHaConfig->new(files => ['rmgr_module.so']);
$cluster->start_with_roles;
my $primary = 'london';
my $catching_up = qr/catching up with the cluster's configuration/;

sub change { my ($call) = @_; return $cluster->as_role($primary, 'postgres', "SELECT ha_config_$call"); }

# What the first client that is not asked to try again gets.
sub first_answer {
    my ($name) = @_;
    my $answer;
    my $again = qr/not accepted now|starting up|not yet accepting|recovery mode|Connection refused|server closed/;
    $cluster->until_true(120, "$name answers a client",
        sub { ($answer = $cluster->as_role($name, 'app', 'SHOW work_mem')) !~ $again });
    return $answer;
}

# Returns a session that has made a change and not committed it, and the stopped WAL senders.
sub change_without_standbys {
    my ($value) = @_;
    my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node($primary)->{port});
    $cluster->keep_standbys($primary);
    like($session->ask("BEGIN; SELECT ha_config_set('work_mem', '$value')", 60), qr/\A\d+\z/, "$value is validated");
    my @senders = split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
    kill 'STOP', @senders;
    return ($session, @senders);
}

# Returns the old primary.
sub lose_primary {
    my $old = $primary;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    return $old;
}

# -- rome is away at the very first change. It is back before it can hear a primary, and cannot stream.
$cluster->stop('rome');
like(change(q{replace('work_mem = 5MB', 'host all app all reject')}), qr/WARNING.*"rome" did not validate.*\n1\z/s,
    'a change warns about a member that is down');
$cluster->poll($_, 'SHOW work_mem', '5MB', "$_ has applied the change") for qw(london paris);
$cluster->power_off(qw(london paris));
$cluster->write_node_settings('rome', 'pg_ha.replication_conninfo' => "'user=nobody'",
    'pg_ha.max_read_age' => 0);    # or the age limit would refuse the client first
$cluster->start('rome');
$cluster->poll('rome', 'SHOW work_mem', '4MB', 'rome runs with its older version');
like($cluster->as_role('rome', 'app', 'SELECT 1'), $catching_up, 'without a primary, it admits no client');
$cluster->launch($_) for qw(london paris);
$primary = $cluster->wait_primary(qw(london paris));
$cluster->poll('rome', "SELECT config_version FROM ha_resources JOIN ha_status() USING (name) WHERE role = 'primary'",
    '1', "a superuser can log in, and sees the primary's version");
like($cluster->as_role('rome', 'app', 'SELECT 1'), $catching_up, 'a client still cannot log in');
$cluster->poll($primary, q{SELECT problem FROM ha_health WHERE "check" = 'config_drift'},
    'rome has configuration version 0 of 1', 'the primary reports the older version');

# Negative control: a delayed standby does not wait, and so admits the client that the cluster rejects.
$cluster->stop('rome');
$cluster->write_node_settings('rome', recovery_min_apply_delay => "'1h'");
$cluster->start('rome');
is(first_answer('rome'), '4MB', 'a delayed standby serves with the version that it has replayed');
is($cluster->sql($primary, q{SELECT delayed, up_to_date FROM ha_config_members WHERE member = 'rome'}), 't|f',
    'and shows it');
$cluster->stop('rome');
$cluster->write_node_settings('rome');
$cluster->launch('rome');
like(first_answer('rome'), qr/pg_hba.conf rejects/, 'otherwise the first client meets the new rule');
$primary = $cluster->wait_whole;
change(q{replace(hba => '')});
$cluster->wait_applied($primary);

# -- the primary is lost before a standby has the commit.  It has even applied the version.
my ($session) = change_without_standbys('6MB');
$session->ask('SET LOCAL synchronous_commit = local; COMMIT');
$cluster->poll($primary, 'SHOW work_mem', '6MB', 'the primary has a version that no standby has');
my $old = lose_primary();
$session->end;
is($cluster->sql($_, 'SHOW work_mem'), '5MB', "$_ never had it") for grep { $_ ne $old } $cluster->names;
like(change(q{set('temp_buffers', '2MB')}), qr/^3\z/m, 'the next change gets the same number');
$cluster->launch($old);
is(first_answer($old), '5MB', 'the old primary drops the lost version before it admits a client');
ok($cluster->bring_back($old, $primary), 'it was rewound');
$cluster->wait_whole;
$cluster->wait_applied($primary);

# -- the primary is lost when the standbys have the commit, and the client has no answer
($session, my @senders) = change_without_standbys('7MB');
$session->begin('COMMIT');
my $backend = $cluster->poll($primary, q{SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'}, qr/\A\d+\z/,
    'the commit waits');
kill 'STOP', $backend;
kill 'CONT', @senders;
my ($standby) = grep { $_ ne $primary } $cluster->names;
$cluster->poll($standby, 'SELECT version FROM ha_config_current', '4', 'a standby has the commit');
is($cluster->sql($primary, 'SHOW work_mem'), '5MB', 'the primary has not applied it');
$old = lose_primary();
$session->end;
$cluster->launch($old);
is(first_answer($old), '7MB', 'the old primary has the change before it admits a client');
$cluster->everywhere('work_mem', '7MB', 'after the failover');
$primary = $cluster->wait_whole;

# -- a new clone of rome finds older files outside its data directory
if ($primary eq 'rome') {
    $cluster->switch_over('rome');
    $primary = $cluster->wait_whole;
}
$cluster->stop('rome');
change(q{set('work_mem', '8MB')});
$cluster->must_run('rm', '-rf', $cluster->data('rome'), $cluster->state_directory('rome'));
$cluster->clone('rome', $primary);
$cluster->launch('rome');
is(first_answer('rome'), '8MB', 'a clone has the change before it admits a client');
$cluster->wait_whole;

# -- rome misses new rules, and a setting that does not work there
my $library = $cluster->dir . '/gone.so';
my $reasons = q{SELECT reasons FROM ha_fitness WHERE name = 'rome'};
$cluster->must_run('cp', $cluster->dir . '/rmgr_module.so', $library);
$cluster->sql($primary, 'CREATE ROLE revoked LOGIN');
$cluster->stop('rome');
change(qq{replace('work_mem = 9MB\nshared_preload_libraries = ''pg_ha, $library''', 'host all revoked all reject')});
$cluster->poll($_, 'SHOW work_mem', '9MB', "$_ has applied the change") for qw(london paris);
unlink $library;
chmod 0500, $cluster->etc('rome');
$cluster->start('rome');
$cluster->poll($primary, $reasons, qr/logins_fail/, 'a member that cannot write its rules is a last resort', 30);
like($cluster->as_role('rome', 'app', 'SELECT 1'), $catching_up, '... and admits no client');
chmod 0700, $cluster->etc('rome');
is(first_answer('rome'), '8MB', 'once it can, it admits clients with its former settings');
like($cluster->as_role('rome', 'revoked', 'SELECT 1'), qr/pg_hba.conf rejects/, '... and the new rules');
$cluster->poll($primary, $reasons, qr/\A(?!.*logins_fail)/, '... and loses the defect');
$cluster->switch_over($primary, 'rome');
$primary = $cluster->wait_primary('rome');
is(first_answer('rome'), '8MB', 'it also admits clients as the primary');
$cluster->wait_whole;
$cluster->switch_over('rome', 'london');
$primary = $cluster->wait_primary('london');
$cluster->wait_whole;
change(q{replace('work_mem = 8MB', '')});
$cluster->wait_applied($primary);

# -- a crash takes no setting back
$cluster->power_off;
$cluster->start('rome');
is($cluster->sql('rome', 'SHOW work_mem'), '8MB', 'a member that starts alone keeps its settings');

# -- a copy starts without pg_ha, and with the cluster's settings
$cluster->stop('rome');
is($cluster->must_run("$cluster->{bindir}/postgres", '-D', $cluster->data('paris'), qw(-c shared_preload_libraries= -C
    work_mem)), "8192\n", 'PostgreSQL alone reads the files');
isnt($cluster->opens_without_pg_ha('rome'), 'refused', 'and starts a standby');
done_testing();
