# SPDX-License-Identifier: PostgreSQL
#
# The same consumer on both sides of a PgHaSlotSite. It compares what the two receive. Its state is `absent`, `running`
# or `paused`, and may change only while the workload is stopped.
package PgHaSlotConsumer;

use strict;
use warnings;
use List::Util qw(any);
use PgHaSlotFeed;
use PgHaSlotSite qw(comes_true);
use PgHaSlotSubscription;

# Takes the `site`, the `slot`, `is_routed`, and for pg_recvlogical a `plugin`.
sub new {
    my ($class, %given) = @_;
    my $kind = $given{plugin} ? 'PgHaSlotFeed' : 'PgHaSlotSubscription';
    return bless { %given, state => 'absent', map { ($_ => $kind->new(%given, side => $_)) } @PgHaSlotSite::sides },
        $class;
}

sub slot { return $_[0]{slot}; }
sub is { return $_[0]{state} eq $_[1]; }
sub on { return $_[0]{ $_[1] }; }

sub on_both {
    my ($self, $state, $method, @arguments) = @_;
    $self->{$_}->$method(@arguments) for @PgHaSlotSite::sides;
    $self->{state} = $state;
    return;
}

sub create {
    my ($self, $interval) = @_;
    @$self{qw(expected place next excuse)} = ([], {}, 0, undef);
    $self->on_both('running', 'create', $interval);
    for my $side (@PgHaSlotSite::sides) {
        comes_true(60, sub { $self->{$side}->is_ready })
            or $self->{site}->cluster->give_up("$self->{slot} gets no initial copy from the $side side");
    }
    return;
}
sub pause { return $_[0]->on_both('paused', 'pause'); }
sub resume { return $_[0]->on_both('running', 'resume', $_[1]); }
sub drop { return $_[0]->on_both('absent', 'drop'); }

# After the cluster has lost the slot.
sub abandon {
    my ($self) = @_;
    $self->{cluster}->abandon;
    $self->{plain}->drop;
    $self->{state} = 'absent';
    return;
}

# The next comparison counts repetitions under this cause, and does not report them. A crash outweighs a clean stop.
sub allow_repetitions {
    my ($self, $cause) = @_;
    $self->{excuse} = $cause if $self->{cluster}->may_repeat && ($self->{excuse} // '') ne 'crash';
    return;
}

sub take_until {
    my ($self, $side, $marker, $seconds) = @_;
    my @taken;
    comes_true($seconds, sub {
        push @taken, $self->{$side}->take;
        return any {/\b$marker\b.*marker/} @taken;
    });
    return @taken;
}

# Returns the texts that are `missing`, `repeated` or `foreign`. A wrong order shows as both missing and repeated.
sub differences {
    my ($self, @received) = @_;
    my ($expected, %wrong) = ($self->{expected});
    for my $text (@received) {
        my $place = $self->{place}{$text};
        if (!defined $place || $place < $self->{next}) {
            push @{ $wrong{ defined $place ? 'repeated' : 'foreign' } }, $text;
            next;
        }
        push @{ $wrong{missing} }, $_ for @$expected[ $self->{next} .. $place - 1 ];
        $self->{next} = $place + 1;
    }
    push @{ $wrong{missing} }, $_ for @$expected[ $self->{next} .. $#$expected ];
    $self->{next} = @$expected;
    return %wrong;
}

# Compares up to the workload's `marker`. Without its slot (`is_lost`), the consumer may lack changes. Adds to `counts`,
# and returns the findings.
sub compare {
    my ($self, %given) = @_;
    for my $text ($self->take_until('plain', $given{marker}, 60)) {
        $self->{place}{$text} = push(@{ $self->{expected} }, $text) - 1;
        $given{counts}{compared}++;
    }
    my %wrong = $self->differences($self->take_until('cluster', $given{marker}, $given{is_lost} ? 0 : 60));
    delete $wrong{missing} if $given{is_lost};
    if (my $cause = delete $self->{excuse}) {
        $given{counts}{"repeated after a $cause"} += @{ delete $wrong{repeated} // [] };
    }
    return map { "$self->{slot}: " . @{ $wrong{$_} } . " $_, first: " . substr $wrong{$_}[0] =~ tr/\n/ /r, 0, 150 }
        sort keys %wrong;
}

1;
