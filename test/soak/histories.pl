# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/judges/PgHaHistories.pm. Started by scripts/soak histories. Prints each history that PostgreSQL
# could not have produced, and then exits with 1.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use File::Basename qw(basename);
use File::Spec;
use Getopt::Long;
use PgHaCluster;
use PgHaContention;
use PgHaHistories;
use PgHaIsolation;
use Test::More;

GetOptions('seed=i' => \my $first, 'minutes=f' => \my $minutes, 'kind=s' => \my @kinds, 'specs=s' => \my $directory)
    or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my @files = $directory ? glob "$directory/*.spec" : ();
my @specs = map { PgHaIsolation::parse(basename($_), PgHaCluster::read_file($_)) } @files;
printf "%d of %d isolation tests are suitable\n", scalar @specs, scalar @files if $directory;
my %generate = (contention => \&PgHaContention::generate, isolation => sub { PgHaIsolation::generate($_[0], @specs) });

# A seed determines its case and its round, so a run that begins with the round's first seed repeats it.
my $seeds_of_round = 30;
my $is_control = $ENV{PG_HA_PLANTED_BUG};
my $test = PgHaHistories->new(limit => int(60 * $minutes) + 1800);
my ($began, $seed, $findings) = (time, $first, 0);
sub listed { my ($count) = @_; return join ', ', map { "$_ $count->{$_}" } sort keys %$count; }
do {
    my $number = int($seed / $seeds_of_round);
    my %round = (fault => $number % 3 == 2 ? 'switchover' : 'failover', late => $number % 2,
        mode => $number % 7 == 6 ? 'on' : 'keep_keys',
        on_finding => sub { printf "a finding after %d s; shrinking it\n", time - $began });
    my @reports = $test->round(\%round, map { $generate{ $kinds[ $_ % @kinds ] }->($_) }
        $seed .. $seed + $seeds_of_round - 1);
    $seed += $seeds_of_round;
    $findings += @reports;
    print @reports;
    printf "seeds %d to %d in %d s: %d findings; %s\n", $first, $seed - 1, time - $began, $findings,
        listed($test->counts);
} while !($is_control && $findings) && time - $began < 60 * $minutes;
print 'replays: ', listed($test->replays), "\n";
$is_control ? ok($findings, 'the control finds a history') : is($findings, 0, 'each history is possible');
$test->stop;
done_testing();
