# SPDX-License-Identifier: PostgreSQL
#
# A server reads the secret and the events that releases 1.1 to 1.3, 1.6 and 2.0 wrote, and the files that 1.3 added.
# last_release_test.cpp covers the other files.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaRouter;
use PgHaWire;
use Test::More;

my %of_release;
for my $release (qw(1.1 1.2 1.3 1.6/server 2.0/server)) {
    $of_release{$release}{$_} = PgHaCluster::from_tree("test/releases/$release/$_") for qw(secret events);
}
for my $release (sort keys %of_release) {
    my %stored = %{ $of_release{$release} };
    my $cluster = PgHaCluster->new(nodes => ['london']);
    my $state = $cluster->state_directory('london');
    $cluster->init('london');
    $cluster->start('london');
    $cluster->sql('london', 'CREATE EXTENSION pg_ha');
    $cluster->stop('london');
    $cluster->must_run(qw(install -d -m 700), $state);
    PgHaCluster::write_file("$state/$_", $stored{$_}) for keys %stored;
    chmod 0600, "$state/secret";
    $cluster->start('london');

    $cluster->poll('london', 'SELECT role FROM ha_cluster', 'joining', "$release: the secret is accepted");
    my @events = map { decode_json($_) } split /\n/, $stored{events};
    my @columns = qw(number code reason from_role to_role term old_primary new_primary);
    my $query = 'SELECT ' . join(', ', @columns)
        . " FROM ha_events WHERE number <= $events[-1]{number} ORDER BY number";
    cmp_ok(scalar @events, '>', 10, "$release: there are stored events");
    is($cluster->sql('london', $query), join("\n", map { join '|', map { $_ // '' } @$_{@columns} } @events),
        "$release: ha_events shows each of them");
    $cluster->end;
}

# -- Other tests show that a server reads what it writes. It must write these files as release 1.3 did.
my %of_1_3 = map { $_ => PgHaCluster::from_tree("test/releases/1.3/$_") }
    qw(lease_setting pg_ha.members pg_ha.reservations pg_ha.upgrade_sessions);
my $cluster = PgHaCluster->new(nodes => ['london'], settings => "pg_ha.reclaim_timeout = '60s'\n");
$cluster->start_first;
my $data = $cluster->data('london');

sub written {
    my ($path) = @_;
    $cluster->until_true(60, "the server has written $path", sub { -s $path });
    return PgHaCluster::read_file($path);
}
is(written($cluster->state_directory('london') . '/lease_setting'), $of_1_3{lease_setting},
    'lease_setting is as in 1.3');
is(written("$data/pg_ha.members") =~ s/:\d+/:PORT/gr, $of_1_3{'pg_ha.members'} =~ s/:\d+/:PORT/gr,
    'so is pg_ha.members');

# A note has two random IDs, and the number of the last request with a commit between them.
my $router = PgHaRouter->new($cluster);
my $session = PgHaWire->new($router->port)->must('CREATE TABLE t ()');
PgHaCluster::write_file("$data/pg_ha.upgrade_stop", '');
undef $session;
my @notes = map { [ length, unpack 'x16 Q' ] } written("$data/pg_ha.upgrade_sessions"),
    $of_1_3{'pg_ha.upgrade_sessions'};
is_deeply($notes[0], $notes[1], 'and pg_ha.upgrade_sessions');
unlink "$data/pg_ha.upgrade_stop";

# -- a reservation of 1.3, for a session of this database with an advisory lock
for my $is_reserved (0, 1) {
    $cluster->stop('london');
    PgHaCluster::write_file("$data/pg_ha.reservations", $is_reserved ? $of_1_3{'pg_ha.reservations'} : '');
    $cluster->start('london');
    $cluster->wait_primary('london');
    my $rival = PgHaWire->new($cluster->node('london')->{port});
    $rival->must(q{SET statement_timeout = '500ms'}) if $is_reserved;
    is($rival->query('SELECT pg_advisory_lock(7)'), $is_reserved ? 'ERROR 57014; ready I' : '; SELECT 1; ready I',
        $is_reserved ? 'a lock waits for the reservation of 1.3' : 'control: without a reservation, the lock is free');
}
done_testing();
