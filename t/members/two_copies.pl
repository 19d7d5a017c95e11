# SPDX-License-Identifier: PostgreSQL
#
# With no setting changed, three voting servers acknowledge no commit that only one of them has. The log and the status
# say why commits wait, and the command that they name ends the wait. Two servers require no standby.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaSafety;
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use Test::More;
use Time::HiRes qw(sleep);

my $alerts = PgHaCluster::from_tree('contrib/prometheus/pg_ha.rules.yml');
my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '1s'\n");
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE payments (id int)');
my @london = ('-d', $ctl->conninfo('london'));
my $minimum = q{SELECT value, own FROM ha_settings WHERE name = 'min_sync_standbys'};
my $waiting = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'INSERT%'};
my $hba = $cluster->data('london') . '/pg_hba.conf';
my $rules = PgHaCluster::read_file($hba);

# The standbys continue to vote, so the primary keeps its lease.
sub break_streams {
    PgHaCluster::write_file($hba, "host replication all all reject\n$rules");
    $cluster->sql('london', 'SELECT pg_reload_conf()');
    $cluster->poll('london', 'SELECT count(pg_terminate_backend(pid)) FROM pg_stat_replication', 0, 'the streams end');
    $cluster->poll('london', q{SELECT count(*) FROM ha_members WHERE streaming AND liveness = 'alive'}, 0,
        'no standby streams');
    return;
}

sub allow_streams {
    PgHaCluster::write_file($hba, $rules);
    $cluster->sql('london', 'SELECT pg_reload_conf()');
    return;
}

# Returns the session, once its commit has waited for longer than a standby needs to leave the sync set.
sub waiting_commit {
    my ($id, $when) = @_;
    my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
    $session->begin("INSERT INTO payments VALUES ($id)");
    sleep 8;
    safety(is($cluster->sql('london', $waiting), 1, "a commit waits $when"));
    return $session;
}

sub commit_ends {
    my ($id, $when) = @_;
    $cluster->poll('london', "SELECT count(*) FROM payments WHERE id = $id", 1, "the commit ends $when");
    return;
}

# -- both streams break
break_streams();
my $session = waiting_commit(1, 'while no standby streams');
is($cluster->sql('london', $minimum), '|1', 'the minimum is 1, and is not stored');
my $why = qr/commits wait: min_sync_standbys = 1, and (?:paris|rome) is not streaming.*; to accept a single copy, run /;
my ($command) = $cluster->sql('london', 'SELECT reason FROM ha_cluster') =~ /^${why}pg_hactl (.*)$/;
ok($command, 'ha_cluster has the cause and a command');
like($cluster->log_text('london'), qr/${why}pg_hactl \Q$command\E/, 'so has the log');
$cluster->poll('paris', 'SELECT reason FROM ha_members WHERE is_primary', qr/\Q$command\E$/, 'so has a standby');
$cluster->poll('london', q{SELECT hint FROM ha_health WHERE "check" = 'commit_wait_seconds'}, qr/\Q$command\E/,
    'so has ha_health');
$ctl->says(1, qr/${why}pg_hactl \Q$command\E/, 'so has pg_hactl status', 'status', @london);
like($alerts, qr/\Q$command\E/, 'and the alert has the command');

$ctl->says(0, qr/min_sync_standbys = 0/, 'the command works as printed', split(/ /, $command), @london);
commit_ends(1, 'with a single copy');
$cluster->poll('london', 'SELECT sync_set FROM ha_cluster', 'london', 'the standbys leave the sync set');
end_short_form();

# -- back to the default, before any standby has returned
$ctl->says(0, qr/./, 'the operator takes that back', qw(set min_sync_standbys=-1), @london);
is($cluster->sql('london', $minimum), '|1', 'the minimum is the default again');
$cluster->poll('london', 'SHOW synchronous_standby_names', qr/^ANY 1 /, 'PostgreSQL waits for a standby');
$session = waiting_commit(2, 'although the primary is alone in the sync set');
like($cluster->sql('london', 'SELECT reason FROM ha_cluster'), $why, 'ha_cluster says so');
allow_streams();
commit_ends(2, 'when a standby streams');
$cluster->poll('london', 'SELECT count(*) FROM ha_members WHERE in_sync_set', 3, 'all are in the sync set');
$ctl->says(0, qr/= 2/, 'the operator changes it', qw(config set pg_ha.min_sync_standbys=2), @london);
$ctl->says(0, qr/./, 'and undoes the change', qw(config undo), @london);
is($cluster->sql('london', $minimum), '|1', 'which stores no value');

# -- one standby is replaced by a new server while the other does not stream
$cluster->kill_everything('rome');
$cluster->must_run('rm', '-rf', $cluster->data('rome'), $cluster->state_directory('rome'));
$cluster->clone('rome', 'london');
break_streams();
$cluster->start('rome');
$cluster->poll('london', q{SELECT count(*) FROM ha_events WHERE reason = 'rome is admitted as learner'}, 2,
    'the new rome is admitted');
$session = waiting_commit(3, 'while only two of the three servers vote');
allow_streams();
commit_ends(3, 'when a standby streams');
$cluster->wait_ready('london');

# -- the opposite: one standby suffices, and two servers require none
$cluster->stop('rome');
$cluster->sql('london', 'INSERT INTO payments VALUES (4)');
$ctl->comes_to_say(0, qr/rome/, 'a stopped standby is removed', qw(remove rome), @london);
$cluster->poll('london', $minimum, '|0', 'two servers have a minimum of 0');
$cluster->poll('london', 'SELECT voters FROM ha_cluster', 1, 'and one vote');
$cluster->stop('paris');
$cluster->sql('london', 'INSERT INTO payments VALUES (5)');
is($cluster->sql('london', 'SELECT count(*) FROM payments'), 5, 'the primary of two servers commits alone');
done_testing();
