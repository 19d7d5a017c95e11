# SPDX-License-Identifier: PostgreSQL
#
# Two servers.  Alone they need an operator when the primary is lost, and ha_failover() names the price.  With a witness they are three voters:
# either server may die and the other goes on, and the witness never makes a primary of a server that lacks acknowledged commits.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaWitness;
use Test::More;
use Time::HiRes qw(time sleep);

my $cluster = PgHaCluster->new(nodes => [qw(london paris)], files => ['pg_ha_witness'], limit => 600,
    settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '10s'\n");
$cluster->start_first;
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');

sub refused {
    my ($name, $query, $state, $pattern, $what) = @_;
    my ($status, undef, $error) = $cluster->try_sql($name, $query);
    isnt($status, 0, $what);
    like($error, qr/ERROR:  $state/, "$what: SQLSTATE $state");
    like($error, $pattern, "$what: why");
    like($error, qr/HINT:/, "$what: and what to do");
}
sub both_count {
    my ($primary) = @_;
    wait_voters($cluster, $primary, 3);
    $cluster->poll($primary, 'SELECT sync_set, write_quorum FROM ha_cluster', 'london, paris|2', 'a commit counts on both servers, not on the witness');
}

# -- two servers alone: nothing is forced while the primary is heard
for my $name (qw(london paris)) {
    $cluster->poll($name, 'SELECT failover_possible, failover_reason FROM ha_cluster', qr/^f\|.*needs three voters.*witness/,
        "$name says that automatic failover needs a third voter");
}
is($cluster->sql('london', 'SELECT voters FROM ha_cluster'), 1, 'only the primary votes');
refused('london', 'SELECT ha_failover(accept_data_loss => true)', '55000', qr/not a standby/, 'not on the primary');
refused('paris', "SELECT ha_failover('london', true)", '0A000', qr/this server is "paris"/, 'not for another server');
refused('paris', "SELECT ha_failover('oslo', true)", '42704', qr/no member.*"oslo"/, 'not for a stranger');
refused('paris', 'SELECT ha_failover(accept_data_loss => true)', 'HA007', qr/contact with london|london is the primary/, 'not while the primary is heard');
is($cluster->sql('london', 'SELECT ha_is_primary()'), 't', 'london is still the primary');

# -- the primary is lost: its standby does nothing by itself, and ha_failover() names the price, which is none, because commits waited for it
$cluster->poll('london', 'SELECT sync_state FROM pg_stat_replication', 'quorum', 'commits wait for paris');
$cluster->ledger->start;
$cluster->ledger->wait(50, 'both there');
$cluster->ledger->stop;
$cluster->sql('london', 'CREATE TABLE kept AS SELECT 1 AS x');
$cluster->kill_everything('london');
my $old_term = $cluster->sql('paris', 'SELECT term FROM ha_cluster');
refused('paris', 'SELECT ha_failover()', 'HA007',
    qr/contact with london|london is the primary|unreachable voters: london|started less than one lease ago/, 'not without accept_data_loss');
$cluster->until_true(20, 'the lease of london has passed', sub { ($cluster->try_sql('paris', 'SELECT ha_failover()'))[2] =~ /Possible data loss/ });
refused('paris', 'SELECT ha_failover()', 'HA007', qr/unreachable voters: london.*DETAIL:.*this node has every acknowledged commit/s, 'the price is named');
is($cluster->sql('paris', 'SELECT pg_is_in_recovery()'), 't', 'paris is still a standby');

# -- an operator accepts the price, and the survivor writes
my $log = $cluster->log_size('paris');
like($cluster->sql('paris', 'SELECT ha_failover(accept_data_loss => true)'), qr/^paris is the primary of term \d+$/, 'paris takes over');
is($cluster->sql('paris', 'SELECT ha_is_primary()'), 't', 'it may acknowledge at once');
is($cluster->sql('paris', 'SELECT x FROM kept'), 1, 'what it had is there');
my $term = $cluster->sql('paris', 'SELECT term FROM ha_cluster');
cmp_ok($term, '>=', $old_term + 16, 'in a term far above the old one');
is($cluster->sql('paris', "SELECT ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int"), $term, 'which is its timeline');
$cluster->poll('paris', "SELECT count(*) > 0 FROM ha_events WHERE reason LIKE 'FORCED FAILOVER%every acknowledged commit%'", 't', 'ha_events tells it');
$cluster->poll('paris', 'SELECT at_risk FROM ha_failovers', qr/what london wrote after its last heartbeat$/, 'so does ha_failovers');
like($cluster->log_text('paris', $log), qr/WARNING:  pg_ha: FORCED FAILOVER.*DETAIL:.*lost.*HINT:/s, 'the log shouts');
$cluster->poll('paris', 'SELECT voters, members FROM ha_cluster', '1|2', 'it votes alone, london stays a member');
$cluster->ledger->start;
$cluster->ledger->wait(50, 'the forced primary writes');

# -- the old primary believes to be the only voter, so it starts writable; it asks before it acknowledges
$cluster->start('london');
$cluster->poll('london', 'SELECT pg_is_in_recovery(), role FROM ha_cluster', 't|standby', 'london becomes a standby by itself');
$cluster->poll('london', 'SELECT term FROM ha_cluster', $term, 'of the new term');
$cluster->ledger->wait(50, 'the forced primary goes on');
$cluster->ledger->stop;
safety(is($cluster->ledger->acknowledged('london'), 0, 'london has acknowledged nothing beside it'));
is_deeply([ $cluster->primaries ], ['paris'], 'one primary');
$cluster->poll('paris', "SELECT voter FROM ha_members WHERE name = 'london'", 'f', 'london is a learner');
$cluster->ledger->verify('paris');

# -- a witness comes, and dies for a while: writes go on, and the cluster says that a failover is not possible
add_witness($cluster, 'athens');
start_witness($cluster, 'athens');
both_count('paris');
$cluster->poll('london', "SELECT kind, voter FROM ha_members WHERE name = 'athens'", 'witness|t', 'the witness votes');
$cluster->ledger->start;
$cluster->ledger->wait(50, 'all there');
$cluster->kill_everything('athens');
$cluster->poll('paris', 'SELECT failover_possible FROM ha_cluster', 'f', 'without the witness no failover is possible');
$cluster->poll('paris', 'SELECT failover_reason FROM ha_cluster', qr/athens \(not reachable\)/, 'and why');
$cluster->ledger->wait(50, 'without the witness');
start_witness($cluster, 'athens');
both_count('paris');

# -- the primary dies: the standby is elected with the witness's vote, and writes on at once
$cluster->kill_everything('paris');
is($cluster->wait_primary('london'), 'london', 'london is elected');
$cluster->ledger->wait(50, 'the survivor writes on without its standby');
$cluster->poll('london', 'SELECT sync_set, write_quorum FROM ha_cluster', 'london|1', 'which has left the sync set');
$cluster->poll('london', 'SELECT failover_possible FROM ha_cluster', 'f', 'now nobody else could take over');
$cluster->start('paris');
$cluster->bring_back('paris', 'london');
both_count('london');
is_deeply([ $cluster->primaries ], ['london'], 'one primary');

# -- the standby dies: the primary goes on with the witness
$cluster->ledger->wait(50, 'both there again');
$cluster->kill_everything('paris');
$cluster->ledger->wait(50, 'the primary writes on with the witness');
$cluster->start('paris');
both_count('london');

# -- the standby is stopped, the primary writes on and dies, too.  The standby, when it is back, and the witness are two of three voters
$cluster->stop('paris');
$cluster->poll('london', 'SELECT sync_set, write_quorum FROM ha_cluster', 'london|1', 'the standby that is gone leaves the sync set');
$cluster->ledger->wait(200, 'what the standby lacks');
$cluster->ledger->stop;
$cluster->kill_everything('london');
$cluster->start('paris');
$cluster->poll('paris', 'SELECT quorum FROM ha_cluster', 't', 'paris hears a majority');
my ($end, $elected) = (time + 6, 0);
while (time < $end) {
    ++$elected if $cluster->sql('paris', 'SELECT NOT pg_is_in_recovery() OR ha_is_primary()') eq 't';
    sleep 0.1;
}
is($elected, 0, 'for six leases paris, which lacks commits, is not elected');
$cluster->poll('paris', 'SELECT failover_possible FROM ha_cluster', 'f', 'failover_possible says so');
$cluster->poll('paris', 'SELECT failover_reason FROM ha_cluster', qr/every commit: missing london/, 'failover_reason says why');
like(($cluster->try_sql('paris', 'SELECT ha_failover()'))[2], qr/unreachable voters: london.*are lost/s, 'and ha_failover() what it would cost');

# -- the one that has everything comes back
$cluster->start('london');
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'london is elected again');
wait_voters($cluster, 'london', 3);
$cluster->ledger->verify('london');

# -- everything is stopped and started, in every order
for my $order ([qw(london paris athens)], [qw(london athens paris)], [qw(paris london athens)],
    [qw(paris athens london)], [qw(athens london paris)], [qw(athens paris london)]) {
    both_count($cluster->wait_primary);
    $cluster->ledger->start;
    $cluster->ledger->wait(50, "before everything is killed, @$order");
    $cluster->ledger->stop;
    $cluster->power_off(qw(london paris athens));
    $_ eq 'athens' ? start_witness($cluster, $_) : $cluster->start($_) for @$order;
    $cluster->ledger->verify($cluster->wait_primary);
}
done_testing();
