# SPDX-License-Identifier: PostgreSQL
#
# The cases of "scripts/soak gray", without servers: their dimensions, the case of a seed, and who is intact in a case.
# `standbys` has a state for each standby, so it also gives the topology. Two servers have a witness.
package PgHaGrayPlan;

use strict;
use warnings;
use Digest::MD5 qw(md5);
use List::Util qw(all);
use PgHaGrayFaults;

my @dimensions = qw(fault member load standbys mode);
my %weights = (
    fault => { PgHaGrayFaults::weights() },
    member => { primary => 7, standby => 2, all => 3 },
    load => { idle => 1, commits => 1, bulk => 1 },
    standbys => { normal => 3, long_query => 1, paused => 1, broken_stream => 1, damaged => 1 },
    mode => { sync => 2, async => 1, min_sync => 1 },
);
my %standby_counts = (1 => 7, 2 => 8, 4 => 1);
my %defaults = (fault => '', member => 'primary', load => 'idle', standbys => 'normal+normal', mode => 'sync');
my @names = qw(london paris rome oslo bern);

sub states { return split /[+]/, $_[0]{standbys}; }
sub primary { return $names[0]; }
sub servers { return @names[ 0 .. scalar states($_[0]) ]; }
sub witness { return states($_[0]) == 1 ? 'athens' : (); }

sub standbys_with {
    my ($case, $state) = @_;
    my @states = states($case);
    return map { $names[ $_ + 1 ] } grep { $states[$_] eq $state } 0 .. $#states;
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

# The servers whose data is intact, even if they cannot serve.
sub intact_copies { return undamaged_except($_[0], PgHaGrayFaults::of($_[0])->{spoils} ? faulty($_[0]) : ()); }

# Why there is no such case, or nothing.
sub refusal {
    my ($case) = @_;
    for my $dimension (sort keys %$case) {
        my $known = $weights{$dimension} or return "the dimensions are: @dimensions";
        return "$dimension is one of: " . join ' ', sort keys %$known
            if grep { !$known->{$_} } $dimension eq 'standbys' ? states($case) : $case->{$dimension};
    }
    return 'standbys has 1, 2 or 4 states' if !$standby_counts{ scalar states($case) };
    return 'this fault is for one member' if $case->{member} eq 'all' && !PgHaGrayFaults::of($case)->{everywhere};
    return 'nothing commits before the fault'
        if $case->{mode} eq 'min_sync' && all { $_ eq 'broken_stream' } states($case);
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
    do {
        $case{$_} = $pick->($weights{$_}) for qw(member load mode);
        $case{standbys} = join '+', map { $pick->($weights{standbys}) } 1 .. $pick->(\%standby_counts);
    } while (refusal(\%case));
    return \%case;
}

# Takes a seed, or dimensions as text() writes them. All but the fault have a default.
sub parse {
    my ($text) = @_;
    return draw($text) if $text =~ /\A\d+\z/;
    my %case = (%defaults, map { /([^=]*)=?(.*)/ } split /,/, $text);
    my $refusal = refusal(\%case);
    die "$text: $refusal\n" if $refusal;
    return \%case;
}

sub text { return join ',', map { "$_=$_[0]{$_}" } @dimensions; }

1;
