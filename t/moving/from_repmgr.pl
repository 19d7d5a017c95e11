# SPDX-License-Identifier: PostgreSQL
#
# pg_ha.mode = observe beside repmgr tells of its failover and touches nothing.  Then docs/migration.md makes a cluster of pg_ha of
# it, under a writing client and without a copy of the data, and back.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaMoving;
use Test::More;

plan skip_all => 'repmgr is not installed for this PostgreSQL' if !-x PgHaCluster::default_bindir() . '/repmgrd';

my $moving = PgHaMoving->new('Repmgr', 'From repmgr');
my ($cluster, $repmgr) = ($moving->cluster, $moving->tool);

# -- beside repmgr

$repmgr->create;
is($repmgr->wait_ready, 'n1', 'a cluster of repmgr');
$cluster->sql('n1', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
$moving->observe(sub {
    my ($name) = @_;
    $repmgr->repmgr($repmgr->node('n1'), qw(service pause)) if $name eq 'n1';
    $repmgr->stop($name);
    $repmgr->boot($name);
    $repmgr->repmgr($repmgr->node('n1'), qw(service unpause)) if $name eq 'n1';
});
my $new = $moving->observe_failover('n1');
$repmgr->until_true(60, 'repmgr has written that down',
    sub { $repmgr->sql($new, q{SELECT type = 'primary' FROM repmgr.nodes WHERE node_name = '} . $new . q{'}) eq 't' });
$repmgr->bring_back('n1', $new);
$repmgr->boot('n1');
$moving->wait_observers($new);
$moving->is_untouched;

# -- over to pg_ha

my $last = $moving->run_over($new);
is($cluster->sql($last, q{SELECT count(*) FROM pg_extension WHERE extname = 'repmgr'}), 0, 'nothing of repmgr is left in the database');

# -- and back

$last = $cluster->wait_whole;
$moving->run_page('Returning', $last);
is($repmgr->wait_ready, $last, 'a cluster of repmgr again');
$moving->is_untouched;
done_testing;
