# SPDX-License-Identifier: PostgreSQL
#
# The driver of "scripts/soak gray". It prints each case as it ends, and then the downtimes of each fault.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long qw(GetOptions);
use PgHaGrayJudge;
use PgHaGrayPlan;

my %option;
GetOptions(\%option, qw(seed=i cases=i jobs=i replay=s@ release=s postgres=i list)) or exit 2;
my @names = $option{replay} ? @{ $option{replay} } : $option{seed} .. $option{seed} + $option{cases} - 1;
my @judges = map { PgHaGrayJudge->new(name => /=/ ? 'case' : "seed $_", case => PgHaGrayPlan::parse($_)) } @names;

sub title { return "$_[0]{name} " . PgHaGrayPlan::text($_[0]{case}); }

sub report {
    my ($judge) = @_;
    my $result = $judge->codes ? 'FINDING' : $judge->{skipped} ? 'skipped' : 'ok';
    printf "%-7s %s: %s\n", $result, title($judge), $judge->summary;
    return if !$judge->codes;
    my $options = join '', map { " --$_ $option{$_}" } grep { $option{$_} } qw(release postgres);
    print $judge->details, "    replay: scripts/soak gray$options --replay ", PgHaGrayPlan::text($judge->{case}), "\n";
    return;
}

# An outage that breaks no rule lasts until the repair, so it has no downtime to report.
sub print_downtimes {
    my %groups;
    push @{ $groups{"`$_->{case}{fault}` | $_->{case}{member}"} }, $_ for grep { $_->{seen} } @judges;
    print "\n| fault | member | cases | no intact member could serve | median downtime | worst |\n", '|---' x 6, "|\n";
    for my $group (sort keys %groups) {
        my @all = @{ $groups{$group} };
        my @timed = sort { $a->{downtime} <=> $b->{downtime} }
            map { $_->{seen} } grep { !$_->{seen}{is_down} || $_->codes } @all;
        printf "| %s | %d | %d | %s | %s |\n", $group, scalar @all, @all - @timed,
            map { @timed ? PgHaGrayJudge::downtime_text($timed[$_]) : '-' } int(@timed / 2), -1;
    }
    return;
}

if ($option{list}) {
    print title($_), "\n" for @judges;
    exit 0;
}
STDOUT->autoflush(1);
PgHaGrayJudge::judge_all($option{jobs}, \&report, @judges);
print_downtimes();
my $failed = grep { $_->codes } @judges;
my $skipped = grep { $_->{skipped} } @judges;
printf "\n%d cases in %d s, %d with findings, %d skipped\n", scalar @judges, time - $^T, $failed, $skipped;
exit($failed ? 1 : 0);
