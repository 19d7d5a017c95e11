# SPDX-License-Identifier: PostgreSQL
#
# One connection that follows a list of steps, and never blocks, so that one process can run hundreds. It must never
# reconnect. A step is a hash with one of these keys:
#   sql    a request, which is a simple query unless the step `is_extended`
#   pause  seconds to wait, or less if the function `until` returns true
# A step's function `before` runs when the step begins. Its function `then` gets the answer, and returns further steps.
package PgHaActor;

use strict;
use warnings;
use PgHaWire qw(extended simple startup_packet sync);
use Time::HiRes qw(time);

# The name is its application_name. The address has the port, and optionally the client's own address. It appends pairs
# of a time and a text to the log.
sub new {
    my ($class, $name, $address, $log, @steps) = @_;
    my ($port, $from) = @$address;
    my $self = bless { name => $name, port => $port, log => $log, steps => \@steps }, $class;
    $self->{wire} = eval { PgHaWire->dial($port, undef, $from)->put(startup_packet(application_name => $name)) };
    @$self{qw(step began)} = ({ sql => 'login' }, time);
    return $self;
}

sub name { return $_[0]{name}; }
sub port { return $_[0]{port}; }
sub is_open { return defined $_[0]{wire}; }
sub descriptor { return fileno $_[0]{wire}{socket}; }

# True if a request from before that time is still unanswered.
sub has_waited_since {
    my ($self, $time) = @_;
    return $self->is_open && defined $self->{step}{sql} && $self->{began} < $time;
}

# The log leaves out what a loop repeats.
sub note {
    my ($self, $text) = @_;
    push @{ $self->{log} }, [ time, "$self->{name}: $text" ] if !$self->{noted}{$text}++;
    return;
}

sub disconnect {
    my ($self) = @_;
    $self->note('disconnects') if delete $self->{wire};
    return;
}

sub begin_step {
    my ($self) = @_;
    my $step = shift @{ $self->{steps} } // return $self->disconnect;
    @$self{qw(step began)} = ($step, time);
    $step->{before}->() if $step->{before};
    return if !defined $step->{sql};
    $self->{wire}->put($step->{is_extended} ? extended($step->{sql}) . sync : simple($step->{sql}));
    return;
}

# Takes whether its socket has input.
sub advance {
    my ($self, $is_readable) = @_;
    my $step = $self->{step};
    my $answer = $is_readable ? $self->{wire}->poll_answer : undef;
    if (defined $answer) {
        $self->note(($step->{sql} // 'idle') . " -> $answer");
        return delete $self->{wire} if $answer !~ /ready .\z/;
    }
    else {
        return if defined $step->{sql};
        return if time < $self->{began} + $step->{pause} && !($step->{until} && $step->{until}->());
    }
    unshift @{ $self->{steps} }, $step->{then}->($answer) if $step->{then};
    return $self->begin_step;
}

1;
