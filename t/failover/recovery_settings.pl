# SPDX-License-Identifier: PostgreSQL
#
# Recovery settings that a restore or another tool has left neither prevent a failover nor promote a member.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new(settings => "recovery_end_command = './missing_script'\n");
$cluster->start_all;

sub restart_rome {
    my (%settings) = @_;
    $cluster->stop('rome') if PgHaCluster::is_running($cluster->postmaster('rome'));
    $cluster->write_node_settings('rome', %settings);
    $cluster->start('rome');
    $cluster->wait_standby_of('rome', 'london');
    return;
}

# -- a recovery target
for my $case ([qw(off pause pauses)], [qw(on pause stops)], [qw(on promote stops)]) {
    my ($voter, $action, $expected) = @$case;
    restart_rome('pg_ha.voter' => $voter, recovery_target_name => "$voter$action", recovery_target_action => $action,
        recovery_end_command => "''");
    $cluster->sql('london', "SELECT pg_create_restore_point('$voter$action'); CREATE TABLE after_$voter$action ()");
    my $state = q{SELECT CASE WHEN NOT pg_is_in_recovery() THEN 'opens'
        WHEN pg_is_wal_replay_paused() THEN 'pauses' END};
    my $outcome;
    $cluster->until_true(60, 'rome reaches its target', sub {
        my $runs = PgHaCluster::is_running($cluster->postmaster('rome'));
        return $outcome = $runs ? ($cluster->try_sql('rome', $state))[1] : 'stops';
    });
    is($outcome, $expected, "with pg_ha.voter = $voter and the action $action, a member $expected at its target");
}
like($cluster->log_text('rome'), qr/will shut down when it reaches its recovery target\n.*HINT/, 'the log says why');

# -- recovery_end_command
restart_rome();
$cluster->wait_ready('london');
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary(qw(paris rome));
like($cluster->log_text($primary), qr/ignoring recovery_end_command.*\n.*HINT/, 'the winner has not run the command');

done_testing();
