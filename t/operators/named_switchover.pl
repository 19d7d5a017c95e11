# SPDX-License-Identifier: PostgreSQL
#
# The named member wins a switchover while a bulk insert keeps writing WAL. If that member fails after the primary has
# resigned, the caller gets an error. PG_HA_SWITCHOVERS sets the number of rounds.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaSession;
use PgHaShortForm qw(is_short_form);
use PgHaSlowDisks;
use Test::More;

my $rounds = $ENV{PG_HA_SWITCHOVERS} // (is_short_form() ? 1 : 8);
my $cluster = PgHaSlowDisks->new(
    limit => 200 + 60 * $rounds,
    settings => "pg_ha.drain_timeout = 100ms\nmax_wal_size = 64MB\nwal_keep_size = 32MB\n"
);
$cluster->start_all;

# The former primary has been rewound by then, and is in the sync set again.
sub settled_primary {
    my $primary = $cluster->wait_primary;
    for my $name (grep { $_ ne $primary } $cluster->names) {
        $cluster->until_true(120, "$name could take over", sub {
            $cluster->streams($name, $primary)
                && $cluster->sql($primary, "SELECT obstacle IS NULL FROM ha_switchover_check('$name')") eq 't';
        });
    }
    return $primary;
}

sub start_bulk_insert {
    my ($primary) = @_;
    $cluster->sql($primary, 'DROP TABLE IF EXISTS bulk; CREATE TABLE bulk (id int, filler text); CHECKPOINT', 60);
    my $before = $cluster->sql($primary, 'SELECT pg_current_wal_lsn()');
    my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node($primary)->{port});
    $session->begin(q{INSERT INTO bulk SELECT generate_series(1, 100000000), repeat('x', 20)});
    $cluster->until_true(60, 'the insert writes WAL',
        sub { $cluster->sql($primary, "SELECT pg_current_wal_flush_lsn() > '$before'::pg_lsn + 1000000") eq 't' });
    return $session;
}

# A refused or canceled switchover changes nothing, as when a standby lags on a busy machine.
sub switch_over_during_insert {
    my ($primary, $named) = @_;
    my ($answer, $error);
    $cluster->until_true(120, "$primary hands over", sub {
        my $session = start_bulk_insert($primary);
        (undef, $answer, $error) = $cluster->try_sql($primary, "SELECT ha_switchover('$named')", 60);
        my $stays = $error =~ /HA008/;
        if ($stays) {
            note($error);
            $cluster->sql($primary,
                q{SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE query LIKE 'INSERT%'}, 30);
        }
        $session->end;
        return !$stays;
    });
    return "$answer$error";
}

for my $round (1 .. $rounds) {
    my $primary = settled_primary();
    my @standbys = grep { $_ ne $primary } $cluster->names;
    my $named = $standbys[ $round % 2 ];
    like(switch_over_during_insert($primary, $named), qr/\Ahanded over/, "round $round: the caller gets its answer");
    is($cluster->wait_primary(@standbys), $named, "round $round: the named member wins");
}

# -- the named member's disk hangs when it stores its vote
my $primary = settled_primary();
my ($named, $other) = grep { $_ ne $primary } $cluster->names;
my $hold = $cluster->state_directory($named) . '/held';
PgHaCluster::write_file($hold, '');
like(($cluster->try_sql($primary, "SELECT ha_switchover('$named')", 60))[2],
    qr/HA009.*(?:no successor has been elected|was elected instead of $named).*HINT/s,
    'the caller learns that the named member has not won');
isnt($cluster->wait_primary($primary, $other), $named, 'another member is elected');
unlink $hold or die "unlink: $!\n";
settled_primary();

done_testing();
