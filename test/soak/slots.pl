# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/PgHaSlotJudge.pm. Started by scripts/soak slots. Prints a line for each fault, and exits with
# status 1 after a finding.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../t/lib";
use File::Spec;
use Getopt::Long qw(GetOptions);
use PgHaSlotJudge;
use Test::More;

GetOptions('seed=i' => \my $seed, 'faults=i' => \my $count) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);
srand $seed;
my @faults = (@PgHaSlotJudge::faults, 'kill_primary');
my @plan = map { +{ fault => $faults[ rand @faults ], standby => int rand 2, settles => int rand 2 } } 1 .. $count;

my ($judge, $number, $findings) = (PgHaSlotJudge->new(limit => 600 + 300 * $count), 0, 0);
$judge->wait_copied($judge->primary);
for my $step (@plan) {
    my $began = time;
    my @found = $judge->inject(%$step);
    printf "%3d %-16s %3d s\n", ++$number, $step->{fault}, time - $began;
    print "FINDING: $_\n" for @found;
    $findings += @found;
}
my @found = $judge->finish;
print "FINDING: $_\n" for @found;
$findings += @found;
my @seconds = sort { $a <=> $b } @{ $judge->{at_risk_seconds} };
printf "seed %d: %d faults, %d findings, %d slots lost in a kill after the status had named them\n", $seed, $count,
    $findings, $judge->{named_losses} // 0;
printf "at risk after %d changes of primary: median %.0f s, longest %.0f s\n", scalar @seconds,
    @seconds[ @seconds / 2, -1 ] if @seconds;
is($findings, 0, 'no finding');
done_testing();
