# SPDX-License-Identifier: PostgreSQL
#
# The driver of "scripts/soak lifecycle", for one of its jobs. Each seed is one walk on new hosts. It prints each step,
# and each finding with the shortest list of steps that has it. Only the logs of a walk with a finding are kept.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use PgHaHost;
use File::Path qw(remove_tree);
use Getopt::Long qw(GetOptions);
use List::Util qw(min);
use PgHaDebianHosts;
use PgHaWalk;
use PgHaWalkPlan;
use POSIX qw(ceil);

my %option = (without => []);
GetOptions(\%option, qw(out=s job=i jobs=i seed=i steps=i length=i shrinks=i replay=s without=s@ keep-going)) or exit 2;
my @without = @{ $option{without} };
my @can_be_left_out = (PgHaWalkPlan::names(), qw(interruptions probe-backup probe-failover probe-files));
for my $word (@without) {
    die "--without takes one of these, or its first words: @can_be_left_out\n"
        if !grep { PgHaWalkPlan::is_among($_, $word) } @can_be_left_out;
}
my @replay = split /[\s,]+/, $option{replay} // '';
my @possible = PgHaWalkPlan::possible_steps(@replay);
die "only these of the steps are possible in this order: @possible\n" if @possible < @replay;
if (my $reason = PgHaDebianHosts::unavailable()) { die "$reason\n"; }

STDOUT->autoflush(1);
my $hosts = PgHaDebianHosts->new;

sub walk {
    my ($name, $on_step, @steps) = @_;
    my $directory = "$option{out}/$name";
    my $walk = PgHaWalk->new(hosts => $hosts, directory => $directory, without => \@without, on_step => $on_step);
    my $outcome = $walk->run(@steps);
    $walk->end;
    remove_tree($directory) if !$outcome->{finding};
    return { %$outcome, logs => $directory };
}

# Returns the outcome of the shortest list with the same code.
sub shrink {
    my ($name, $outcome) = @_;
    my $attempt = 0;
    PgHaWalkPlan::shrink($outcome->{steps}, sub {
        my $other = walk("$name-shrunk-" . ++$attempt, undef, @_);
        my $code = $other->{finding} ? $other->{finding}{code} : 'no finding';
        print "$name: shrinking: @{ $other->{steps} }: $code\n";
        return if $code ne $outcome->{finding}{code};
        $outcome = $other;
        return @{ $other->{steps} };
    }, $option{shrinks});
    return $outcome;
}

sub report {
    my ($name, $outcome) = @_;
    my $options = join '', map { " --without $_" } grep { /^probe/ } @without;
    print "$name: FINDING $outcome->{finding}{code}\n", $outcome->{finding}{detail} =~ s/^/    /mgr =~ s/\n*\z/\n/r,
        "  logs: $outcome->{logs}\n",
        "  replay: scripts/soak lifecycle$options --replay ", join(',', @{ $outcome->{steps} }), "\n";
    return;
}

my $began = time;
my $share = @replay || ceil($option{steps} / $option{jobs});
my ($taken, $findings, %is_shrunk) = (0, 0);
for (my $seed = $option{seed} + $option{job}; $taken < $share; $seed += $option{jobs}) {
    my $name = @replay ? 'replay' : "seed-$seed";
    my @steps = @replay ? @replay : PgHaWalkPlan::generate($seed, min($option{length}, $share - $taken), @without);
    my $outcome = walk($name, sub { print "$name: $_[0]" =~ s/ *\z/\n/r }, @steps);
    $taken += grep { !/^site-/ } @{ $outcome->{steps} };
    if (my $finding = $outcome->{finding}) {
        $findings++;
        report($name, $outcome);
        my $kind = "$finding->{code} " . (PgHaWalkPlan::parse($outcome->{steps}[-1]))[0];
        my $shortest = $is_shrunk{$kind}++ ? $outcome : shrink($name, $outcome);
        report("$name, shrunk", $shortest) if $shortest != $outcome;
    }
    last if @replay || $findings && !$option{'keep-going'};
}
printf "job %d: %d steps in %d s, %d findings\n", $option{job} + 1, $taken, time - $began, $findings;
exit($findings ? 1 : 0);
