# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/judges/PgHaStateJudge.pm. Started by scripts/soak session-state. Prints a short script for each
# difference, and then exits with 1.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use File::Spec;
use Getopt::Long;
use PgHaStateJudge;
use Test::More;

GetOptions('seed=i' => \my $first, 'minutes=f' => \my $minutes, 'differences=i' => \my $enough) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my $judge = PgHaStateJudge->new(limit => int(60 * $minutes) + 1800);
my ($began, $seed, $differences) = (time, $first, 0);

sub print_progress {
    my $counts = $judge->counts;
    printf "seeds %d to %d in %d s: %d differences; %s\n", $first, $seed - 1, time - $began, $differences,
        join ', ', map { "$_ $counts->{$_}" } sort keys %$counts;
    return;
}

do {
    my $report = $judge->judge($seed++);
    $differences++ if $report;
    print $report;
    print_progress() if ($seed - $first) % 50 == 0;
} while $differences < $enough && time - $began < 60 * $minutes;
print_progress();
$judge->stop;
is($differences, 0, 'no script differs');
done_testing();
