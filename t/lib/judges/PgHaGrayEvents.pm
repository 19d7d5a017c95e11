# SPDX-License-Identifier: PostgreSQL
#
# What the clients of a gray trial have seen, and the measures that follow from it. It asks no server.
# The file has a line "TIME MEMBER KIND VALUE [LSN]" for each event:
#
#     visits, commits  a new client, or an open session, has committed this row at or before this LSN
#     received         this standby has the first primary's WAL up to this LSN
#     job              the job has finished on this member, in the attempt with this number
#     route            the HTTP status of /primary
#     promise, term    failover_possible as 0 or 1, and the term
#     named, unnamed   the status of this member shows a problem of the member in VALUE, or none
package PgHaGrayEvents;

use strict;
use warnings;
use List::Util qw(all max uniq);
use PgHaCluster;
use PgHaGrayPlan;
use Time::HiRes qw(time);

sub new {
    my ($class, $path) = @_;
    return bless { path => $path, size => 0, events => [] }, $class;
}

sub add {
    my ($self, @words) = @_;
    return PgHaCluster::append($self->{path}, sprintf "%.3f %s\n", time, "@words");
}

# Reads what any process has added since the last call.
sub refresh {
    my ($self) = @_;
    for my $line (substr(PgHaCluster::read_file($self->{path}), $self->{size}) =~ /.*\n/g) {
        my %event;
        @event{qw(time member kind value lsn)} = split ' ', $line;
        push @{ $self->{events} }, \%event;
        $self->{size} += length $line;
    }
    return $self;
}

sub since {
    my ($self, $time, @kinds) = @_;
    my %is_wanted = map { $_ => 1 } @kinds;
    return grep { $is_wanted{ $_->{kind} } && $_->{time} >= $time } @{ $self->{events} };
}

# The longest time in this span in which no new client has committed.
sub downtime {
    my ($self, $from, $to) = @_;
    my @times = ($from, (map { $_->{time} } $self->since($from, 'visits')), $to);
    return max map { $times[$_] - $times[ $_ - 1 ] } 1 .. $#times;
}

# Returns the longest time for which new clients have committed on this member while it failed /primary, and whether it
# passes now.
sub unrouted {
    my ($self, $from, $member) = @_;
    my ($longest, $passes, $first) = (0, 0);
    for my $event (grep { $_->{member} eq $member } $self->since($from, qw(visits route))) {
        $passes = $event->{value} == 200 if $event->{kind} eq 'route';
        undef $first if $passes;
        next if $passes || $event->{kind} ne 'visits';
        $first //= $event->{time};
        $longest = max($longest, $event->{time} - $first);
    }
    return ($longest, $passes);
}

# The members that have reported failover_possible each time since then.
sub promising {
    my ($self, $from) = @_;
    my %answers;
    push @{ $answers{ $_->{member} } }, $_->{value} for $self->since($from, 'promise');
    return grep { all { $_ } @{ $answers{$_} } } sort keys %answers;
}

# As "VIEWER:FAULTY", the members that have shown no problem of a faulty one since `from`, even at `until` or later.
sub unnamed {
    my ($self, $from, $until, @faulty) = @_;
    my %is_faulty = map { $_ => 1 } @faulty;
    my %is_named = map { ("$_->{member}:$_->{value}" => 1) } grep { $_->{time} < $until } $self->since($from, 'named');
    my @late = grep { $is_faulty{ $_->{value} } } $self->since($until, 'unnamed');
    return grep { !$is_named{$_} } uniq sort map { "$_->{member}:$_->{value}" } @late;
}

sub has_election { return uniq(map { $_->{value} } $_[0]->since(0, 'term')) > 1; }

# The members that have passed /primary, in their order. A member appears again if its role returns to it.
sub primaries {
    my ($self) = @_;
    my @members = map { $_->{member} } grep { $_->{value} == 200 } $self->since(0, 'route');
    return map { $members[$_] } grep { $_ == 0 || $members[$_] ne $members[ $_ - 1 ] } 0 .. $#members;
}

# The rows that must survive. Asynchronous replication may lose those of a faulty primary that no intact standby had.
sub owed_rows {
    my ($self, $case) = @_;
    my @rows = $self->since(0, qw(visits commits));
    if ($case->{mode} eq 'async' && $self->has_election) {
        my %is_intact = map { $_ => 1 } PgHaGrayPlan::intact_members($case);
        my $received = max 0, map { $_->{value} } grep { $is_intact{ $_->{member} } } $self->since(0, 'received');
        @rows = grep { $is_intact{ $_->{member} } || $_->{lsn} <= $received } @rows;
    }
    return map { $_->{value} } @rows;
}

1;
