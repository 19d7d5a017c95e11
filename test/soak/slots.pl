# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/judges/PgHaSlotJudge.pm, or with --measure that of t/lib/judges/PgHaSlotTimes.pm. Started by
# scripts/soak slots. Prints a line for each fault, and exits with status 1 after a finding.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use File::Spec;
use Getopt::Long qw(GetOptions);
use PgHaSlotJudge;
use PgHaSlotTimes;
use PgHaStock qw(percentile quantile);
use POSIX qw(strftime);
use Test::More;
use Time::HiRes qw(time);

my ($seed, $count, $findings) = (1, 50, 0);
GetOptions('seed=i' => \$seed, 'faults=i' => \$count, 'failover-slots' => \my $failover_slots,
    'fault=s' => \my @faults, 'measure' => \my $measures) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

if ($measures) {
    PgHaSlotTimes::measure(failover_slots => $failover_slots);
    done_testing();
    exit;
}
die "the judge needs wal2json in the directory PG_HA_WAL2JSON\n" if !PgHaSlotSite::has_wal2json();

srand $seed;
@faults = (@PgHaSlotJudge::faults, 'kill_primary') if !@faults;
# A long outage outlasts the intervals at which consumers and standbys report.
my @plan = map {
    +{ fault => $faults[ rand @faults ], standby => int rand 2, seconds => rand 1.5, is_idle => rand() < 0.2,
        settles => rand() < 0.5, vacuums => rand() < 0.5, seed => int rand 1e9,
        outage => rand() < 0.4 ? 15 : 2 }
} 1 .. $count;
my $judge = PgHaSlotJudge->new(limit => 600 + 300 * $count, failover_slots => $failover_slots);

sub report {
    my ($what, $began) = @_;
    printf "%s %-35s %5.1f s  %s\n", strftime('%T', localtime $began), $what, time - $began,
        join ', ', $judge->take_operations;
    my @found = $judge->take_findings;
    print "FINDING: $_\n" for @found;
    $findings += @found;
    return;
}

while (my ($index, $step) = each @plan) {
    my $began = time;
    srand $step->{seed};
    $judge->operate_at_random;
    $judge->inject(%$step);
    $judge->compare_vacuum if $step->{vacuums};
    my $before = sprintf '%s for %.1f s', $step->{is_idle} ? 'idle' : 'busy', $step->{seconds};
    report(sprintf('%3d %s, %s', $index + 1, $before, $step->{fault}), $began);
}
my $began = time;
$judge->finish;
report('    end', $began);

printf "seed %d: %d faults, %d findings, %d transactions or changes compared\n", $seed, $count, $findings,
    $judge->count('compared');
printf "slots lost in crashes: %d, in %d of %d crashes\n", $judge->count('lost in a crash'),
    $judge->count('crashes with a loss'), scalar grep { $_->{fault} eq 'kill_primary' } @plan;
printf "repeated transactions: %d after crashes, %d after clean stops of the primary\n",
    $judge->count('repeated after a crash'), $judge->count('repeated after a clean stop');
printf "slots that returned or were named as lost, after a drop in the last second before a crash: %d\n",
    $judge->count('drops that a crash has undone');
printf "refusals for a paused consumer after a re-clone: %d\n", $judge->count('excused refusals');
my @seconds = $judge->seconds_at_risk;
printf "at risk after %d changes of primary: median %.1f s, longest %.1f s\n", scalar @seconds,
    quantile(0.5, @seconds), percentile(1, @seconds) if @seconds;
is($findings, 0, 'no finding');
done_testing();
