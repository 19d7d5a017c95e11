# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/judges/PgHaLockOrderJudge.pm. Started by scripts/soak lock-order. Prints both traces of each
# difference, and then exits with 1.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use File::Spec;
use Getopt::Long;
use PgHaLockOrderJudge;
use Test::More;

GetOptions('seed=i' => \my $first, 'minutes=f' => \my $minutes) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my $seeds_of_round = 50;
my $judge = PgHaLockOrderJudge->new(limit => int(60 * $minutes) + 900);
my ($began, $seed, $differences, $counts) = (time, $first, 0, $judge->counts);
do {
    my @reports = map { $judge->judge($seed++) } 1 .. $seeds_of_round;
    $differences += @reports;
    print @reports;
    printf "seeds %d to %d in %d s: %d differences; %s\n", $first, $seed - 1, time - $began, $differences,
        join ', ', map { "$_ $counts->{$_}" } sort keys %$counts;
    $judge->vacuum;
} while time - $began < 60 * $minutes;
$judge->stop;
is($differences, 0, 'no statement differs');
done_testing();
