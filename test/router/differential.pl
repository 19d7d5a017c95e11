# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/PgHaDifferential.pm. Started by scripts/soak differential. Prints each conversation that has
# differed, and then exits with 1.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../t/lib";
use File::Spec;
use Getopt::Long;
use PgHaDifferential;
use Test::More;

GetOptions('seed=i' => \my $first, 'minutes=f' => \my $minutes, 'kind=s' => \my @kinds) or exit 2;
for my $kind (@kinds) {
    die "--kind is one of: @PgHaConversation::kinds\n" unless grep { $_ eq $kind } @PgHaConversation::kinds;
}
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my $seeds_of_round = 30;
my $test = PgHaDifferential->new(limit => int(60 * $minutes) + 900);
my ($began, $seed, $differences) = (time, $first, 0);
do {
    my @reports = $test->round(seeds => [ $seed .. $seed + $seeds_of_round - 1 ], switchovers => 3, kinds => \@kinds);
    $seed += $seeds_of_round;
    $differences += @reports;
    print @reports;
    printf "seeds %d to %d in %d s: %d differences; %s\n", $first, $seed - 1, time - $began, $differences,
        join ', ', map { "$_ " . $test->counts->{$_} } sort keys %{ $test->counts };
} while time - $began < 60 * $minutes;
print grep { /^pg_ha_router_(?:sessions|interrupted|split)_/ } split /^/, $test->router->metrics;
$test->stop;
is($differences, 0, 'no conversation differs');
done_testing();
