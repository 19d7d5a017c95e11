# SPDX-License-Identifier: PostgreSQL
#
# --read-your-writes holds for a router that has been restarted, and for one whose cluster has been replaced.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaWire;
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '5s'\n");
$cluster->start_all;
$cluster->switch_over('london', 'paris');
$cluster->wait_standby_of($_, 'paris') for qw(london rome);
for my $name (qw(london rome)) {
    $cluster->sql($name, 'SELECT pg_wal_replay_pause()');
    $cluster->poll($name, 'SELECT pg_get_wal_replay_pause_state()', 'paused', "$name has paused its replay");
}
my @options = (options => [qw(--read-your-writes --wait-timeout 30)]);
my $router = PgHaRouter->new($cluster, @options);
sub insert { return PgHaWire->new($router->port)->must("INSERT INTO ledger VALUES ($_[0])"); }
sub newest { return PgHaWire->new($router->read_port)->value('SELECT max(id) FROM ledger'); }
insert(1);
$router->stop;
$router = PgHaRouter->new($cluster, @options, hosts => ['london'], wait => 0);
is(newest(), 1, 'a restarted router reads what it has acknowledged before');
is($cluster->sql('london', 'SELECT count(*) FROM ledger'), 0, 'control: the standby lacks that row');

# As after pg_upgrade, the new cluster begins at timeline 1.
insert(2);
$cluster->stop($_, 'immediate') for $cluster->names;
$cluster->must_run(qw(rm -r), $cluster->data('london'), $cluster->state_directory('london'));
$cluster->start_first;
insert(3);
is(newest(), 3, 'it waits for no commit of a cluster that has been replaced');

done_testing();
