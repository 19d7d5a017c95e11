# SPDX-License-Identifier: PostgreSQL
#
# The differential test in a pool. The conversations of a round log in as one role, so they share backends, and they
# take turns after each step. Every second change of primary is a kill -9.
package PgHaPooledDifferential;

use strict;
use warnings;
use parent 'PgHaDifferential';
use PgHaConversation;

sub new {
    my ($class, $size, %options) = @_;
    my $self = $class->SUPER::new(%options, router_options => [ qw(--pool-mode transaction --pool-size), $size ]);
    $self->{open_transactions_max} = $size;
    return $self;
}

# The negative control: `start` gets the cluster and its primary, and returns the port of another pooler. There, a
# leaked search_path could make two open transactions wait for each other.
sub use_other_pooler {
    my ($self, $start) = @_;
    @$self{qw(start_pooler open_transactions_max)} = ($start, 1);
    return;
}
sub routed_port { my ($self, $port) = @_; return $self->{other_port} // $self->SUPER::routed_port($port); }

sub round {
    my ($self, %given) = @_;
    $self->{user} = "shared$given{seeds}[0]";
    $_->must("CREATE ROLE $self->{user} LOGIN IN ROLE reporter") for @$self{qw(admin reference)};
    $self->{other_port} = $self->{start_pooler}->(@$self{qw(cluster primary)}) if $self->{start_pooler};
    return $self->SUPER::round(%given);
}

# A custom setting that only another client has set reads '' instead of NULL, so each session defines it.
sub begin {
    my ($self, @arguments) = @_;
    my $pair = $self->SUPER::begin(@arguments);
    $self->run_step($pair, $_) for PgHaConversation::sql(q{SET app.tenant = ''}), own_schema($pair);
    return $pair;
}

sub own_schema { return PgHaConversation::sql('SET search_path = ' . $_[0]{conversation}->schema); }

# While all backends are in transactions, only these continue: the test would wait for any other session forever.
sub converse {
    my ($self, @pairs) = @_;
    my $dice = $pairs[0]{conversation};
    for (1 .. 20 * @pairs) {
        shutdown $_->{routed}{socket}, 2 for grep { $_->{is_over} } @pairs;
        @pairs = grep { !$_->{is_over} } @pairs or last;
        my @open = grep { $_->{conversation}->status ne 'I' } @pairs;
        my $pair = $dice->pick(@open >= $self->{open_transactions_max} ? @open : @pairs);
        my $lacks_tables = $pair->{log}[-1] =~ /42P01 I\z/;
        $self->run_step($pair, $lacks_tables ? own_schema($pair) : $pair->{conversation}->next_step);
    }
    return;
}

sub may_be_in_flight {
    my ($self, $step, @pairs) = @_;
    return $step->{single} && $step->{text} !~ /BEGIN/
        && $self->{open_transactions_max} > grep { $_->{conversation}->status ne 'I' } @pairs;
}

sub change_primary {
    my ($self, $send_requests) = @_;
    return $self->SUPER::change_primary($send_requests) if $self->{changes}++ % 2;
    my ($cluster, $old) = @$self{qw(cluster primary)};
    $cluster->wait_whole;
    $send_requests->(0);
    $cluster->kill_everything($old);
    $self->find_primary(grep { $_ ne $old } $cluster->names);
    $cluster->launch($old);
    $self->{counts}{failovers}++;
    return;
}

1;
