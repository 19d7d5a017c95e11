# SPDX-License-Identifier: PostgreSQL
#
# Two servers and a witness with min_sync_standbys = 1. The standby is replaced by a new server of the same name that
# does not stream yet. Commits wait until the new server confirms them, or until an operator sets 0.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSession;
use PgHaWitness;
use Test::More;

my $cluster;
my $waiting = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'INSERT%'};
my $rule = 'SELECT sync_set, write_quorum FROM ha_cluster';
my $continued = q{SELECT string_agg(reason, '; ') FROM ha_events WHERE code = 'commits_go_on'};

sub start_cluster {
    my (%options) = @_;
    $cluster = PgHaCluster->new(nodes => [qw(london paris)], files => ['pg_ha_witness'],
        settings => "pg_ha.lease_duration = '1s'\n", %options);
    start_two_and_witness($cluster);
    $cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '1')});
    return;
}

# Returns when the new server is a member. It connects as a role that does not exist, and so receives no WAL.
sub replace_paris {
    my $admissions = q{SELECT count(*) FROM ha_events WHERE reason = 'paris is admitted as learner'};
    my $before = $cluster->sql('london', $admissions);
    $cluster->kill_everything('paris');
    $cluster->must_run('rm', '-rf', $cluster->data('paris'), $cluster->state_directory('paris'));
    $cluster->clone('paris', 'london');
    $cluster->write_node_settings('paris', 'pg_ha.replication_conninfo' => q{'user=nobody'});
    $cluster->start('paris');
    $cluster->poll('london', $admissions, $before + 1, 'the new paris is admitted');
    $cluster->poll('london', q{SELECT reason FROM ha_members WHERE name = 'paris'}, qr/^gets no WAL/, 'without WAL');
    return;
}

sub let_paris_stream {
    $cluster->write_node_settings('paris');
    $cluster->sql('paris', 'SELECT pg_reload_conf()');
    return;
}

sub waiting_commit {
    my ($id) = @_;
    my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('london')->{port});
    $session->begin("INSERT INTO ledger VALUES ($id, 0)");
    $cluster->poll('london', $waiting, 1, 'a commit waits for a standby', 20);
    return $session;
}

# -- the new server ends the wait
start_cluster();
replace_paris();
my $session = waiting_commit(1);
$cluster->poll('london', 'SELECT reason FROM ha_cluster',
    qr/^commits wait: min_sync_standbys = 1, and no standby has caught up in place of a replaced/, 'the reason');
is($cluster->sql('london', $continued), '', 'no event claims that commits continue');
is($cluster->sql('london', $waiting), 1, 'the commit still waits');
let_paris_stream();
is($session->answer(60), '', 'it is acknowledged when paris streams');
$cluster->poll('london', $rule, 'london, paris|2', 'the new paris is in the sync set');
wait_voters($cluster, 'london', 3);
is($cluster->sql('london', $continued), 'commits continue: enough standbys stream again', 'the event');
unlike($cluster->log_text('london'), qr/write quorum lowered/, 'no commit has had a single copy');
$session->leave;

# -- the wait outlasts a restart of the primary, and an operator ends it
replace_paris();
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary('london');
$cluster->poll('london', 'SELECT reason FROM ha_cluster', qr/^commits wait/, 'commits wait after a restart');
is($cluster->sql('london', $rule), 'london|2', 'for a second copy');
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '0')});
$cluster->poll('london', $rule, 'london|1', 'with 0 the primary commits alone');
$cluster->sql('london', 'INSERT INTO ledger VALUES (2, 0)');
like($cluster->sql('london', $continued), qr/commits continue: min_sync_standbys = 0$/, 'the event names the cause');

# -- the only standby becomes a read replica: it stays in the sync set
let_paris_stream();
wait_voters($cluster, 'london', 3);
$cluster->sql('london', q{SELECT ha_set('min_sync_standbys', '1')});
$cluster->stop('paris');
$cluster->write_node_settings('paris', 'pg_ha.voter' => 'off');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
$cluster->sql('london', 'INSERT INTO ledger VALUES (3, 0)');
$cluster->stop('paris');
$session = waiting_commit(4);
$cluster->start('paris');
is($session->answer(60), '', 'the read replica confirms the commit');
$session->leave;
$cluster->end;

# -- control
my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
SKIP: {
    skip('needs the module of `make planted-module`, as scripts/test has it', 1) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'minimum_not_kept';
    start_cluster(bindir => $planted);
    replace_paris();
    is(($cluster->try_sql('london', 'INSERT INTO ledger VALUES (1, 0)'))[0], 0,
        'injected bug: a commit is acknowledged with a single copy');
}
done_testing();
