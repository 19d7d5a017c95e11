# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/judges/PgHaDifferential.pm. Started by scripts/soak differential. Prints each conversation that
# has differed, and then exits with 1.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench";
use File::Spec;
use Getopt::Long;
use PgHaDifferential;
use PgHaKeyedConversation;
use PgHaPooledDifferential;
use Proxies;
use Test::More;

GetOptions('seed=i' => \my $first, 'minutes=f' => \my $minutes, 'kind=s' => \my @kinds,
    'pool-size=i' => \my $pool_size, 'pgbouncer' => \my $is_control, 'plan-reuse' => \my $is_keyed) or exit 2;
my @known_kinds = $is_keyed ? @PgHaKeyedConversation::kinds : @PgHaConversation::kinds;
for my $kind (@kinds) {
    die "--kind is one of: @known_kinds\n" unless grep { $_ eq $kind } @known_kinds;
}
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my $seeds_of_round = $pool_size ? 25 : 30;
my @limit = (limit => int(60 * $minutes) + 900);
my $test = $pool_size ? PgHaPooledDifferential->new($pool_size, @limit, more_ports => 2)
    : PgHaDifferential->new(@limit);
$test->use_other_pooler(
    sub { Proxies::start_pooling_pgbouncer(@_, $_[0]{more_ports}[1], "default_pool_size = $pool_size")->{port} })
    if $is_control;
my ($began, $seed, $differences) = (time, $first, 0);
do {
    my @reports = $test->round(seeds => [ $seed .. $seed + $seeds_of_round - 1 ], kinds => \@kinds,
        switchovers => $is_control ? 0 : 3, $is_keyed ? (generator => 'PgHaKeyedConversation') : ());
    $seed += $seeds_of_round;
    $differences += @reports;
    print @reports;
    printf "seeds %d to %d in %d s: %d differences; %s\n", $first, $seed - 1, time - $began, $differences,
        join ', ', map { "$_ " . $test->counts->{$_} } sort keys %{ $test->counts };
} while !$is_control && time - $began < 60 * $minutes;
print grep { /^pg_ha_router_(?:sessions|interrupted|split|unnamed|plans)_/ } split /^/, $test->router->metrics;
$test->stop;
$is_control ? ok($differences, 'the control differs') : is($differences, 0, 'no conversation differs');
done_testing();
