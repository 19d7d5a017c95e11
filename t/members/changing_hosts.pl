# SPDX-License-Identifier: PostgreSQL
#
# Hosts come and go under load, with pg_hactl join --unattended and pg_ha.removal_timeout, until none of the first
# three is left. A router that knows only those three follows.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaLedger;
use PgHaRouter;
use PgHaSafety;
use PgHaUnattended qw(install_three boot wait_booted destroy wait_members reason_of);
use PgHaWire;
use Test::More;

my $cluster = PgHaCluster->new(nodes => [qw(db1 db2 db3 db4 db5 db6 r1 r2)], limit => 900);
install_three($cluster, db1 => [qw(-c pg_ha.removal_timeout=5s -c pg_ha.lease_duration=3s)]);
my $router = PgHaRouter->new($cluster, hosts => [qw(db1 db2 db3)]);
my $ledger = $cluster->ledger;
$ledger->start;
$ledger->wait(50, 'at first');

sub wait_reader {
    my ($name) = @_;
    $cluster->until_true(60, "the router sends reads to $name", sub {
        my @sessions = map { PgHaWire->new($router->read_port) } 1 .. 4;
        return grep { $_->member eq $name } @sessions;
    });
    return pass("the router sends reads to $name");
}

subtest 'read replicas boot together, wait for a primary, and go without a replacement' => sub {
    $cluster->freeze($_) for qw(db2 db3);
    $cluster->poll('db1', 'SELECT ha_is_primary()', 'f', 'there is no primary');
    my @logs = map { boot($cluster, $_, seeds => [qw(db6 db1)], options => [qw(-c pg_ha.voter=off)]) } qw(r1 r2);
    for my $log (@logs) {
        $cluster->until_true(60, 'the host waits', sub { PgHaCluster::read_file($log) =~ /^waiting: no primary/ });
    }
    $cluster->thaw($_) for qw(db2 db3);
    wait_booted($cluster, $_) for qw(r1 r2);
    my $primary = $cluster->wait_primary(qw(db1 db2 db3));
    $cluster->switch_over($primary, 'db1') if $primary ne 'db1';
    wait_members($cluster, 'db1', 'db1 db2 db3 (r1) (r2)', 'both have joined');
    wait_reader($_) for qw(r1 r2);

    $cluster->sql('db1', 'SELECT ha_pause()');
    destroy($cluster, $_) for qw(r1 r2);
    $cluster->poll('db1', reason_of('r1'), qr/^is not removed while the cluster is paused/, 'a pause keeps them');
    $cluster->sql('db1', 'SELECT ha_resume()');
    wait_members($cluster, 'db1', 'db1 db2 db3', 'both are removed');
    $cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ '^pg_ha_[0-9a-f]{16}$'}, '2',
        "$_ has dropped their slots") for qw(db1 db2);
    $cluster->until_true(60, 'the router has forgotten them', sub { $router->metrics !~ /"r[12]"/ });
};

subtest 'the name of a lost member, at a new address' => sub {
    destroy($cluster, 'db3');
    boot($cluster, 'db4', name => 'db3');
    like(wait_booted($cluster, 'db4'), qr/joins as "db3-2"/, 'the new host takes a free name');
    wait_members($cluster, 'db1', 'db1 db2 db3-2', 'and replaces the lost member');
};

subtest 'the address of a lost member, with a new name' => sub {
    destroy($cluster, 'db2');
    boot($cluster, 'r1', name => 'new', at => 'db2');
    wait_booted($cluster, 'r1');
    wait_members($cluster, 'db1', 'db1 db3-2 new', 'the new host replaces the lost member');
};

subtest 'both the name and the address of a lost member' => sub {
    destroy($cluster, 'r1');
    boot($cluster, 'r1', name => 'new');
    wait_booted($cluster, 'r1');
    wait_members($cluster, 'db1', 'db1 db3-2 new', 'the new host takes its place');
};

subtest 'two replacements at once for one lost voter' => sub {
    destroy($cluster, 'r1');
    boot($cluster, $_) for qw(db5 db6);
    wait_booted($cluster, $_) for qw(db5 db6);
    $cluster->poll('db1', q{SELECT count(*) FROM ha_members WHERE name = 'new'}, '0', 'the lost voter is removed');
    # The second host has a vote only if both had caught up before the removal.
    note($cluster->sql('db1', 'SELECT voters FROM ha_cluster') . ' voters');
    $cluster->poll('db1', 'SELECT failover_possible FROM ha_cluster', 't', 'a failover is possible');
};

subtest 'a primary that was only cut off returns after its removal' => sub {
    my $identity = $cluster->sql('db1', 'SELECT node_id FROM ha_members WHERE is_self');
    $cluster->freeze('db1');
    my $primary = $cluster->wait_primary(qw(db4 db5 db6));
    boot($cluster, 'r2', name => 'db7', seeds => [qw(db4 db5)]);
    wait_booted($cluster, 'r2');
    $cluster->poll($primary, q{SELECT count(*) FROM ha_members WHERE name = 'db1'}, '0', 'it is removed');

    my $writer = PgHaWire->new($router->port);
    like($writer->query('INSERT INTO ledger VALUES (1, 0)'), qr/INSERT/, 'the router writes, with none of its hosts');
    wait_reader('db7');

    my $acknowledged = $ledger->acknowledged('db1');
    $cluster->thaw('db1');
    $cluster->poll($primary, "SELECT streaming FROM ha_members WHERE name = 'db1' AND node_id::text <> '$identity'",
        't', 'it learns of its removal, and joins as a new standby', 180);
    safety(cmp_ok($ledger->acknowledged('db1'), '<=', $acknowledged + 1,
        'it has acknowledged no row but the one that was on its way'));
    $ledger->wait(50, 'at last');
    $ledger->verify($primary);
};

done_testing();
