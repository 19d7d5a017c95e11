# SPDX-License-Identifier: PostgreSQL
#
# pg_ha.mode = observe beside pg_auto_failover tells of its failover and touches nothing.  Then docs/migration.md makes a cluster of
# pg_ha of it, under a writing client and without a copy of the data.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaMoving;
use Test::More;

plan skip_all => 'there is no pg_autoctl' if !-x '/usr/bin/pg_autoctl';
chomp(my $sharedir = `"${\PgHaCluster::default_bindir()}/pg_config" --sharedir`);
plan skip_all => 'pg_auto_failover is not installed for this PostgreSQL' if !-e "$sharedir/extension/pgautofailover.control";

my $moving = PgHaMoving->new('AutoFailover', 'From pg_auto_failover');
my ($cluster, $theirs) = ($moving->cluster, $moving->tool);

$theirs->create;
is($theirs->wait_ready, 'n1', 'a cluster of pg_auto_failover');
$cluster->sql('n1', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
my $old = $moving->observe(sub {
    my ($name) = @_;
    $theirs->stop($name);
    $theirs->until_true(60, "$name has stopped", sub { !$theirs->processes($name) });
    $theirs->boot($name);
});
my $new = $moving->observe_failover($old);
$theirs->boot($old);
$theirs->wait_ready;
$moving->wait_observers($new);
$moving->is_untouched;
my $last = $moving->run_over($new);
done_testing;
