# SPDX-License-Identifier: PostgreSQL
#
# The cases of "scripts/soak gray", without servers: their dimensions, the case of a seed, and who is intact in a case.
# `standbys` has a state for each standby, so it also gives the topology. Two servers have a witness.
# `hosts` says for each standby how its host differs from the primary's (PgHaGrayHosts).
package PgHaGrayPlan;

use strict;
use warnings;
use Digest::MD5 qw(md5);
use List::Util qw(all);
use PgHaGrayFaults;
use PgHaGrayHosts;

my @dimensions = qw(fault member load standbys hosts mode);
my %weights = (
    fault => { PgHaGrayFaults::weights() },
    member => { primary => 8, standby => 2, all => 2 },
    load => { idle => 3, commits => 3, bulk => 3, index => 1, checkpoint => 1 },
    standbys => { normal => 3, long_query => 1, paused => 1, broken_stream => 1, damaged => 1 },
    hosts => { same => 8, map { $_ => 1 } PgHaGrayHosts::differences() },
    mode => { sync => 2, async => 1, min_sync => 1 },
);

# A slow disk matters under a job, and most if no member has a faster one.
my %weights_of_slow_disks =
    (member => { primary => 1, standby => 1, all => 4 }, load => { commits => 1, index => 3, checkpoint => 2 });
my %standby_counts = (1 => 7, 2 => 8, 4 => 1);
my %defaults = (fault => '', member => 'primary', load => 'idle', standbys => 'normal+normal', mode => 'sync');
my @names = qw(london paris rome oslo bern);

sub states { return split /[+]/, $_[0]{standbys}; }
sub hosts { return split /[+]/, $_[0]{hosts}; }
sub primary { return $names[0]; }
sub servers { return @names[ 0 .. scalar states($_[0]) ]; }
sub witness { return states($_[0]) == 1 ? 'athens' : (); }

sub standbys_with {
    my ($case, $state) = @_;
    my @states = states($case);
    return map { $names[ $_ + 1 ] } grep { $states[$_] eq $state } 0 .. $#states;
}

# The standbys whose hosts differ, each with its difference.
sub differences {
    my ($case) = @_;
    my @hosts = hosts($case);
    return map { $names[ $_ + 1 ] => $hosts[$_] } grep { $hosts[$_] ne 'same' } 0 .. $#hosts;
}

# The members that get the fault. The primary is the last, so that no standby is better for a moment.
sub faulty {
    my ($case) = @_;
    return $case->{member} eq 'all' ? reverse servers($case) : $names[ $case->{member} eq 'primary' ? 0 : 1 ];
}

sub undamaged_except {
    my ($case, @excepted) = @_;
    my %is_out = map { $_ => 1 } @excepted, standbys_with($case, 'damaged');
    return grep { !$is_out{$_} } servers($case);
}

# The servers with neither a lasting fault nor damaged data.
sub intact_members { return undamaged_except($_[0], PgHaGrayFaults::of($_[0])->{seconds} ? () : faulty($_[0])); }

# The intact servers to which a running primary has to yield.
sub fit_members {
    my ($case) = @_;
    my %differences = differences($case);
    return grep { !PgHaGrayHosts::is_last_resort($differences{$_} // '') } intact_members($case);
}

# The standbys with no fault, no special state and no difference.
sub flawless_standbys {
    my ($case) = @_;
    my %is_flawed = (differences($case), map { $_ => 1 } faulty($case));
    return grep { !$is_flawed{$_} } standbys_with($case, 'normal');
}

# The servers whose data is intact, even if they cannot serve.
sub intact_copies { return undamaged_except($_[0], PgHaGrayFaults::of($_[0])->{spoils} ? faulty($_[0]) : ()); }

# Why there is no such case, or nothing.
sub refusal {
    my ($case) = @_;
    for my $dimension (sort keys %$case) {
        my $known = $weights{$dimension} or return "the dimensions are: @dimensions";
        my @values = $dimension =~ /standbys|hosts/ ? split /[+]/, $case->{$dimension} : $case->{$dimension};
        return "$dimension is one of: " . join ' ', sort keys %$known if grep { !$known->{$_} } @values;
    }
    return 'standbys has 1, 2 or 4 states' if !$standby_counts{ scalar states($case) };
    return 'hosts has a value for each standby' if hosts($case) != states($case);
    my $fault = PgHaGrayFaults::of($case);
    return 'this fault is for one member' if $case->{member} eq 'all' && !$fault->{repair};
    return 'this fault needs member=all' if $case->{member} ne 'all' && $fault->{shared};
    my $needs_standby = $case->{mode} eq 'min_sync' || $case->{mode} eq 'sync' && states($case) > 1;
    return 'nothing commits before the fault' if $needs_standby && all { $_ eq 'broken_stream' } states($case);
    return;
}

sub draw {
    my ($seed) = @_;
    my $draws = 0;
    my $pick = sub {
        my ($weights) = @_;
        my @lots = map { ($_) x $weights->{$_} } sort keys %$weights;
        return $lots[ unpack('N', md5("$seed " . $draws++)) % @lots ];
    };
    my %case = (fault => $pick->($weights{fault}));
    my $fault = PgHaGrayFaults::of(\%case);
    my %odds = (%weights, $fault->{needs_load} ? %weights_of_slow_disks : ());
    do {
        $case{$_} = $pick->($odds{$_}) for qw(member load mode);
        # A difference between hosts shows only after a failover, and most if there is a choice of successors.
        my $differs = $pick->({ 1 => $case{member} eq 'primary' && !$fault->{seconds} ? 8 : 1, 0 => 12 });
        my $states = { %{ $odds{standbys} }, $differs ? (normal => 12) : () };
        my $count = $pick->({ %standby_counts, $differs ? (1 => 2) : () });
        $case{standbys} = join '+', map { $pick->($states) } 1 .. $count;
        $case{hosts} = join '+', map { $differs ? $pick->($odds{hosts}) : 'same' } states(\%case);
    } while (refusal(\%case));
    return \%case;
}

# Takes a seed, or dimensions as text() writes them. All but the fault have a default.
sub parse {
    my ($text) = @_;
    return draw($text) if $text =~ /\A\d+\z/;
    my %case = (%defaults, map { /([^=]*)=?(.*)/ } split /,/, $text);
    $case{hosts} //= join '+', map { 'same' } states(\%case);
    my $refusal = refusal(\%case);
    die "$text: $refusal\n" if $refusal;
    return \%case;
}

sub text { return join ',', map { "$_=$_[0]{$_}" } @dimensions; }

1;
