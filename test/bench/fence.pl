# SPDX-License-Identifier: PostgreSQL
#
# The nanoseconds that the fence costs one transaction. test/helpers/fence_module.cpp calls the shipped objects in a
# backend, as PostgreSQL calls them at the end of each transaction. A round has a million transactions.
#
# Started by scripts/bench overhead with the number of rounds. Prints a JSON line for each measure, a table to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use PgHaCluster;
use Test::More;

Test::More->builder->output('/dev/null');
my $rounds = shift // die "usage: fence.pl ROUNDS\n";

# The server preloads pg_ha for the watermark's lock, but joins no cluster.
my $cluster = PgHaCluster->new(nodes => ['london'], files => ['fence_module.so'], limit => 300 + 10 * $rounds);
$cluster->init('london');
$cluster->start('london');
$cluster->sql('london', 'CREATE FUNCTION fence_bench(bigint, text) RETURNS float8'
    . " AS '$cluster->{dir}/fence_module.so' LANGUAGE C STRICT");

my %label = (read => 'transaction without xid', clock => 'one reading of the lease', write => 'transaction with xid');
printf STDERR "%-26s %7s %7s %7s\n", qw(nanoseconds min median max);
for my $what (qw(read clock write)) {
    my @ns = sort { $a <=> $b } map { $cluster->sql('london', "SELECT fence_bench(1000000, '$what')") } 1 .. $rounds;
    cmp_ok($ns[0], '>', 0, "$what takes time");
    my @figures = ($ns[0], ($ns[ $#ns / 2 ] + $ns[ @ns / 2 ]) / 2, $ns[-1]);
    printf STDERR "%-26s %7.1f %7.1f %7.1f\n", $label{$what}, @figures;
    printf qq({"measure": "fence_$what", "n": $rounds, "min_ns": %.1f, "median_ns": %.1f, "max_ns": %.1f}\n), @figures;
}
done_testing();
