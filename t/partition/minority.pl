# SPDX-License-Identifier: PostgreSQL
#
# One of three alone: a primary without a majority stops acknowledging and says so; a standby without a majority is not
# elected, whether it has all rows or lacks some.  The way back needs no operator.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '300ms'\n");
$cluster->start_all;
my $ledger = $cluster->ledger;
$ledger->start;
$ledger->wait(50, 'all there');
$ledger->stop;

# -- the primary alone
$cluster->kill_everything($_) for qw(paris rome);
$cluster->poll('london', 'SELECT quorum FROM ha_cluster', 'f', 'london notices that it is alone');
$cluster->poll('london', 'SELECT ha_is_primary()', 'f', 'and is not the primary any more');
my ($status, undef, $error) = $cluster->try_sql('london', 'INSERT INTO ledger VALUES (-1, 0)');
isnt($status, 0, 'a commit is refused');
like($error, qr/25006/, 'with SQLSTATE 25006');
like($error, qr/HINT/, 'and a hint');
like(($cluster->try_sql('london', 'SELECT count(*) FROM ledger'))[2], qr/25006/, 'so is a read');
is($cluster->sql('london', 'SET pg_ha.fence_reads = off; SELECT count(*) > 0 FROM ledger'), 't', 'unless it asks for rows that may be outdated');
is($cluster->sql('london', 'SELECT failover_possible FROM ha_cluster'), 'f', 'ha_cluster: no failover is possible');
isnt($cluster->sql('london', 'SELECT failover_reason FROM ha_cluster'), '', 'and why');

# -- one standby comes back: a majority, so it goes on without anybody's help
$cluster->start('paris');
my $primary = $cluster->wait_primary('london', 'paris');
$ledger->start('london', 'paris');
$ledger->wait(50, 'two of three are enough');
$ledger->stop;

# -- a standby alone: for five leases nobody becomes primary
my ($survivor) = grep { $_ ne $primary } qw(london paris);
$cluster->kill_everything($primary);
is(promoted_within($cluster, 5, $survivor), undef, 'a standby alone does not elect itself');
$cluster->poll($survivor, 'SELECT quorum FROM ha_cluster', 'f', 'it says that it hears no majority');
$cluster->poll($survivor, 'SELECT reason FROM ha_cluster', qr/./, 'and why it does nothing');
$cluster->start($_) for 'rome', $primary;

# -- the primary and the only standby that has the newest acknowledged rows die together
london_leads($cluster);
$ledger->start;
$ledger->wait(50, 'with both standbys');
only_rome_receives($cluster, $ledger);
$cluster->power_off(qw(london rome));
is(promoted_within($cluster, 5, 'paris'), undef, 'paris, which lacks them, is not promoted');
$cluster->poll('paris', 'SELECT failover_possible FROM ha_cluster', 'f', 'it says that there is no failover');
$cluster->poll('paris', 'SELECT reason FROM ha_cluster', qr/./, 'and why it waits');
$cluster->start('rome');
my $new = $cluster->wait_primary(qw(paris rome));
$ledger->wait(50, "from $new", $new);
$cluster->start('london');
$cluster->bring_back('london', $new);
$ledger->verify($new);
done_testing();
