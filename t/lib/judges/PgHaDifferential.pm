# SPDX-License-Identifier: PostgreSQL
#
# The judge of the router. Each conversation of PgHaConversation.pm runs step by step on two connections: through the
# router, to a cluster that switches over, and directly to a server without pg_ha. Every message and the final data must
# be equal. Each seed runs on the write port and on the split port.
#
# These differences are documented in docs/reference/session-state.md and docs/router.md, and are only counted:
#   lost transaction   a transaction block that stays open through a switchover fails with 40001
#   lost value         currval() and lastval() lack a value that a lost transaction has drawn
#   pinned session     a session with state that cannot move ends with its server
#   repeated notice    a request that a change of primary has interrupted sends its notices again
#   failed replay      on the split port, a read-only block needs the primary, which contradicts an earlier answer
package PgHaDifferential;

use strict;
use warnings;
use List::Util qw(any first max);
use PgHaCluster;
use PgHaConversation;
use PgHaReference;
use PgHaRouter;
use PgHaWire qw(message own_address simple);
use Time::HiRes qw(sleep);

sub new {
    my ($class, %options) = @_;
    my $settings = "pg_ha.lease_duration = '10s'\nlog_min_error_statement = panic\nlog_checkpoints = off\n";
    $settings .= "pg_ha.end_lock_holders = on\n";    # a conversation may idle with row locks
    $settings .= "pg_ha.on_lost_transaction = error\n";    # and goes on after a lost transaction
    my $cluster = PgHaCluster->new(more_ports => 1, settings => $settings, %options);
    my $self = bless { cluster => $cluster, counts => {} }, $class;
    $cluster->names > 1 ? $cluster->start_all : $cluster->start_first;
    $self->{server} = PgHaReference->new($cluster, $cluster->{more_ports}[0]);
    $self->{reference} = $self->{server}->session;
    $self->{router} = PgHaRouter->new($cluster, split => 1,
        options => [ qw(--wait-timeout 60), @{ $options{router_options} // [] } ]);
    $self->find_primary;
    $_->must(PgHaConversation::shared_objects()) for @$self{qw(admin reference)};
    return $self;
}

sub router { return $_[0]{router}; }
sub routed_port { return $_[1] eq 'split' ? $_[0]->router->split_port : $_[0]->router->port; }
sub stop { return $_[0]{server}->stop; }
sub counts { return $_[0]{counts}; }

sub find_primary {
    my ($self, @candidates) = @_;
    my $cluster = $self->{cluster};
    $cluster->until_true(120, 'there is a primary', sub { $self->{primary} = $cluster->find_primary(@candidates) });
    $self->{admin} = PgHaWire->new($cluster->node($self->{primary})->{port});
    return;
}

# ---- answers ----

# Returns the messages as pairs of type and body. ParameterStatus only updates the connection's parameters, because a
# server may send it at any time. A notice overtakes what the router holds back, so it counts at its request's end.
sub receive {
    my ($wire, $step) = @_;
    my ($left, @messages, @notices) = $step->{requests} // 1;
    my $pause = 0.01;
    while ($left) {
        # A cancel request that arrives before the statement has begun does nothing.
        $wire->cancel while $step->{cancel} && !outcome(\@messages) && $pause < 30 && !$wire->has_input($pause *= 2);
        my ($type, $body) = $wire->next_message;
        return [ @messages, [ $type, '' ] ] unless defined $body;
        push @messages, splice @notices if $type eq 'Z';
        if ($type eq 'S') { $wire->describe($type, $body); }
        else { push @{ $type eq 'N' ? \@notices : \@messages }, [ $type, $body ]; }
        $wire->put($step->{copy}) if $type eq 'G';
        $left-- if $type eq 'Z';
    }
    return \@messages;
}

# Leaves out what differs between any two servers: the OIDs of tables, the number of a temporary schema, and the source
# file and line of an error. A function is named by the search path under which a backend has first called it.
sub comparable {
    my ($type, $body) = @{ $_[0] };
    $body =~ s/(?<=pgSQL function )public\.//g if $type =~ /^[EN]\z/;
    $body = join ' ', sort grep { !/^[FL]/ } split /\0/, $body =~ s/pg_temp_\d+/pg_temp/gr if $type =~ /^[EN]\z/;
    $body = join ' ', unpack 'n/(Z* x4 n N s> l> n)', $body if $type eq 'T';
    return "$type " . $body =~ s/([^ -~])/sprintf '\\%02x', ord $1/ger;
}

# A cancel request can arrive at any stage of a statement, so only the outcome counts.
sub lines {
    my ($wire, $step, $messages) = @_;
    return [ ($step->{cancel} ? outcome($messages) : map { comparable($_) } @$messages),
        map { "S $_=" . $wire->parameter($_) } sort keys %{ $wire->{parameters} } ];
}

sub outcome {
    my ($messages) = @_;
    return join ' ', map {
        my ($type, $body) = @$_;
        $type eq 'E' ? $body =~ /\0C(\w{5})\0/ : $type eq 'Z' ? $body : $type =~ /^(closed|timeout)/;
    } @$messages;
}

# ---- one conversation on one port ----

sub begin {
    my ($self, $generator, $seed, $port, @kinds) = @_;
    my $conversation = $generator->new($seed, "$port$seed", @kinds);
    $conversation->{user} = $self->{user};
    $_->must($conversation->setup) for @$self{qw(admin reference)};
    $self->{counts}{conversations}++;
    return { conversation => $conversation, seed => $seed, port => $port, log => [],
        direct => PgHaWire->new($self->{server}->port, user => $conversation->user),
        routed => PgHaWire->new($self->routed_port($port), user => $conversation->user, from => own_address()) };
}

sub compare {
    my ($self, $pair, $direct, $routed) = @_;
    my $at = first { ($direct->[$_] // '') ne ($routed->[$_] // '') } 0 .. max($#$direct, $#$routed);
    return unless defined $at;
    my @shown = map { substr $_->[$at] // 'nothing', 0, 400 } $direct, $routed;
    push @{ $self->{differences} }, join "\n", "seed $pair->{seed} on the $pair->{port} port:",
        (map { "    $_" } @{ $pair->{log} }), "  directly: $shown[0]", "  routed:   $shown[1]\n";
    @$pair{qw(is_over differs)} = (1, 1);
    return;
}

# Returns the name of the documented difference that explains the router's answer, if there is one.
sub documented {
    my ($pair, $step, $messages) = @_;
    my $outcome = outcome($messages);
    return 'pinned session' if $pair->{lost_pin} && $outcome =~ /^(?:57P01 )?closed\z/;
    return 'lost row lock' if $step->{after_loss} && $pair->{locks_rows} && $outcome eq '57P01 closed';
    return 'lost transaction' if $step->{after_loss} && $outcome eq '40001 E';
    return 'lost value' if $pair->{lost_value} && $step->{reads_value};
    return 'failed replay' if $pair->{port} eq 'split' && $pair->{snapshot} && $pair->{read_only}
        && any { $_->[0] eq 'E' && $_->[1] =~ /\0C40001\0/ && $_->[1] !~ /\0Rexec_stmt_raise\0/ } @$messages;
    return;
}

# Those of the first attempt must be the first ones of a direct run. Returns their number.
sub drop_repeated_notices {
    my ($direct, $routed) = @_;
    my ($own, $all) = map { [ map { comparable($_) } grep { $_->[0] eq 'N' } @$_ ] } $direct, $routed;
    my $count = @$all - @$own;
    return 0 if $count <= 0 || $count > @$own || "@$all[0 .. $count - 1]" ne "@$own[0 .. $count - 1]";
    splice @$routed, (first { $routed->[$_][0] eq 'N' } 0 .. $#$routed), $count;
    return $count;
}

# The step has been sent to the router. It runs directly only if the router has not refused it for a documented reason.
sub finish_step {
    my ($self, $pair, $step) = @_;
    my $conversation = $pair->{conversation};
    @$pair{qw(snapshot read_only)} = (0, scalar $step->{text} =~ /READ ONLY/) if $conversation->status eq 'I';
    @$pair{qw(has_drawn locks_rows)} = (0, 0) if $conversation->status eq 'I';
    $pair->{locks_rows} ||= $step->{bytes} =~ /FOR UPDATE/;
    $pair->{$_} ||= $step->{$_} for qw(snapshot pins);
    my $routed = receive($pair->{routed}, $step);
    push @{ $pair->{log} }, "$step->{text}  -> " . outcome($routed);
    die @{ $self->{differences} }, map { "$_\n" } "seed $pair->{seed} hangs on the $pair->{port} port:",
        @{ $pair->{log} }, $self->router->metrics =~ /^pg_ha_router_pool.*/mg if $routed->[-1][0] eq 'timeout';
    if (my $reason = documented($pair, $step, $routed)) {
        $self->{counts}{$reason}++;
        $pair->{is_over} = $reason ne 'lost transaction';
        $pair->{lost_value} ||= $pair->{has_drawn};
        return;
    }
    @$pair{qw(has_drawn lost_value)} = (1, 0) if $step->{draws_value} && outcome($routed) =~ /^[IT]\z/;
    my $direct = receive($pair->{direct}->put($step->{bytes}), $step);
    die "the reference server has not answered: $step->{text}\n" if $direct->[-1][0] ne 'Z';
    $conversation->learn($step, $direct);
    my $may_repeat = $step->{is_in_flight} || ($pair->{port} eq 'split' && $pair->{snapshot} && $pair->{read_only});
    $self->{counts}{'repeated notice'}++ if $may_repeat && drop_repeated_notices($direct, $routed);
    $self->{counts}{steps}++;
    $self->{counts}{messages} += @$direct;
    return $self->compare($pair, lines($pair->{direct}, $step, $direct), lines($pair->{routed}, $step, $routed));
}

sub run_step {
    my ($self, $pair, $step) = @_;
    return if $pair->{is_over};
    if ($step->{elsewhere}) {
        push @{ $pair->{log} }, $step->{text};
        return $self->compare($pair, map { [ $_->query($step->{elsewhere}) ] } @$self{qw(reference admin)});
    }
    $pair->{routed}->put($step->{bytes});
    return $self->finish_step($pair, $step);
}

sub end {
    my ($self, $pair) = @_;
    close $pair->{$_}->put(message('X'))->{socket} for qw(direct routed);
    return if $pair->{differs};
    my $query = simple($pair->{conversation}->final_data);
    push @{ $pair->{log} }, 'the final data';
    $self->compare($pair,
        map { [ map { comparable($_) } @{ receive($_->put($query), {}) } ] } @$self{qw(reference admin)});
    $_->must($pair->{conversation}->cleanup) for @$self{qw(admin reference)};
    return;
}

# ---- rounds ----

sub converse {
    my ($self, @pairs) = @_;
    for my $pair (@pairs) {
        my $conversation = $pair->{conversation};
        $self->run_step($pair, $conversation->next_step) for 0 .. $conversation->below(40);
    }
    return;
}

sub may_be_in_flight { return $_[1]{single}; }

# `send_requests` takes the unit of its random pauses, in seconds.
sub change_primary {
    my ($self, $send_requests) = @_;
    my ($cluster, $old) = @$self{qw(cluster primary)};
    $self->{admin}->put(simple('SELECT ha_switchover()'));
    $send_requests->(0.001);
    $cluster->switch_over($old) if $self->{admin}->answer =~ /HA008/;
    $self->find_primary(grep { $_ ne $old } $cluster->names);
    $self->{counts}{switchovers}++;
    return;
}

# Half of the idle sessions send a request while the primary drains.
sub switch_over {
    my ($self, @pairs) = @_;
    my ($cluster, $old) = @$self{qw(cluster primary)};
    my @in_flight;
    for my $pair (@pairs) {
        my $conversation = $pair->{conversation};
        $pair->{lost_pin} = $pair->{pins};
        push @{ $pair->{log} }, 'SWITCHOVER';
        next if $pair->{pins} || $conversation->status ne 'I' || $conversation->below(2);
        my $step = $conversation->next_step;
        push @in_flight, [ $pair, $step ] if $self->may_be_in_flight($step, @pairs);
    }
    $self->change_primary(sub {
        my ($unit) = @_;
        for (@in_flight) {
            my ($pair, $step) = @$_;
            @$step{qw(text is_in_flight)} = ("meanwhile: $step->{text}", 1);
            sleep $unit * $pair->{conversation}->below(20);
            $pair->{routed}->put($step->{bytes});
        }
    });
    $self->finish_step(@$_) for @in_flight;
    $cluster->until_true(120, "$old is a standby", sub { $cluster->streams($old, $self->{primary}) });
    for my $pair (grep { $_->{conversation}->status ne 'I' } @pairs) {
        $self->run_step($pair, $_) for PgHaConversation::sql('SELECT 1', after_loss => 1),
            PgHaConversation::sql('ROLLBACK');
    }
    return;
}

# Runs the conversations of these seeds side by side, and returns a report of each one that has differed.
sub round {
    my ($self, %given) = @_;
    $self->{differences} = [];
    my ($generator, @pairs) = $given{generator} // 'PgHaConversation';
    for my $seed (@{ $given{seeds} }) {
        push @pairs, map { $self->begin($generator, $seed, $_, @{ $given{kinds} // [] }) } qw(write split);
    }
    $given{tamper}->($self->{admin}, @pairs) if $given{tamper};
    for my $switchovers (0 .. $given{switchovers}) {
        $self->switch_over(grep { !$_->{is_over} } @pairs) if $switchovers;
        $self->converse(@pairs);
    }
    $self->end($_) for @pairs;
    return @{ $self->{differences} };
}

1;
