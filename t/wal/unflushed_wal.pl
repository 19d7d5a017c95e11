# SPDX-License-Identifier: PostgreSQL
#
# The primary dies while a standby with a slow disk has received WAL that it has not flushed yet, and that the other
# has not received.  What a standby tells when it votes is what it will have.  So the winner lacks nothing of the
# other, which follows at once and is not rewound while the winner needs it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaNegative;
use PgHaScenes;
use Test::More;

my $library = ($ENV{PG_HA_BINDIR} // '') =~ s{bin$}{lib/slow_flush.so}r;
plan(skip_all => 'needs slow_flush.so, as scripts/test has it') unless -e $library;
$ENV{LD_PRELOAD} = $library;
my $settings = "fsync = on\npg_ha.lease_duration = '10s'\n";

my $cluster = PgHaCluster->new(settings => $settings);
$cluster->start_all;
my $ledger = $cluster->ledger;
$ledger->start;
$ledger->wait(50, 'before the kill');
my ($new, $follower, $diverged) = die_with_unflushed_wal($cluster, $ledger);
is($diverged, 0, "$follower has nothing that $new lacks");
$ledger->start;
$ledger->wait(50, "from $new", $new);
$ledger->verify($new);
$cluster->end;

# A voter that does not wait for its walreceiver has more WAL afterwards than it told, and has to be rewound.
negative_control(
    without => 'unflushed_not_counted',
    finds => 'diverged',
    settings => $settings,
    scenario => sub {
        my ($new, undef, $diverged) = die_with_unflushed_wal(@_);
        return ($new, diverged => $diverged);
    },
);
done_testing();
