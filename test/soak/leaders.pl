# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/judges/PgHaApplicationJudge.pm. Started by scripts/soak leaders. Prints what each application
# with a finding has seen, and then exits with 1.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use File::Spec;
use Getopt::Long;
use PgHaApplicationJudge;
use Test::More;

GetOptions('seed=i' => \my $first, 'minutes=f' => \my $minutes, 'fault=s' => \my @faults) or exit 2;
@faults = @PgHaApplicationJudge::faults if !@faults;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

# A seed determines its application and its fault, so a run that begins with a round's first seed repeats the round.
my $size = $PgHaApplicationJudge::seeds_of_round;
my $judge = PgHaApplicationJudge->new(limit => int(60 * $minutes) + 900);
my ($began, $seed, $findings, $counts) = (time, $first, 0, $judge->counts);
do {
    my @reports = $judge->round(fault => $faults[ $seed / $size % @faults ], seeds => [ $seed .. $seed + $size - 1 ]);
    $seed += $size;
    $findings += @reports;
    print @reports;
    printf "seeds %d to %d in %d s: %d findings; %s\n", $first, $seed - 1, time - $began, $findings,
        join ', ', map { "$_ $counts->{$_}" } sort keys %$counts;
} while time - $began < 60 * $minutes;
is($findings, 0, 'no application has a finding');
$judge->stop;
done_testing();
