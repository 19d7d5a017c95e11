# SPDX-License-Identifier: PostgreSQL
#
# One execution of a case: the steps of several sessions, in a schema of its own. Many executions advance side by side,
# so that they can share a failover. A step of a session that waits for a lock is sent later, and the others continue.
#
# A case has a name, `setup` statements, an optional `database`, and `steps`. A step has a `session` and `sql`. Two
# steps have a `mark` instead: the primary changes at "failover", and the router of the `late` sessions then pauses
# until "resume".
package PgHaScript;

use strict;
use warnings;
use Exporter qw(import);
use List::Util qw(uniq);
use PgHaWire qw(message simple);
use Time::HiRes qw(time sleep);

our @EXPORT_OK = qw(advance interleave sessions_of with_failover);

my $schemas = 0;

sub sessions_of { return uniq map { $_->{session} // () } @_; }

# Takes lists of steps, and merges them in a random order.
sub interleave {
    my @given = @_;
    my @lists = map { [@$_] } @given;
    my @steps;
    while (@lists = grep { @$_ } @lists) {
        my $list = $lists[ rand @lists ];
        push @steps, splice @$list, 0, 1 + int rand 2;
    }
    return @steps;
}

# Adds the two marks, the first between two steps.
sub with_failover {
    my @steps = @_;
    my $failover = 1 + int rand $#steps;
    my $resume = rand() < 0.5 ? @steps : $failover + int rand @steps - $failover;
    splice @steps, $resume, 0, { mark => 'resume' };
    splice @steps, $failover, 0, { mark => 'failover' };
    return @steps;
}

# Takes a function that returns an idle session of a database, and one that returns the port and settings of a session.
sub new {
    my ($class, $case, $admin, $address_of) = @_;
    my $self = bless { case => $case, admin => $admin, schema => 'case' . ++$schemas, sent => [] }, $class;
    $self->admin->must("CREATE SCHEMA $self->{schema}", @{ $case->{setup} });
    my @names = sessions_of(@{ $case->{steps} });
    $self->{unsent} = [ @{ $case->{steps} }, map { { session => $_, sql => 'ROLLBACK', is_cleanup => 1 } } @names ];
    $self->{address_of} = $address_of;
    $self->{sessions}{$_} = { wire => $self->log_in($_) } for @names;
    return $self;
}

sub log_in {
    my ($self, $name) = @_;
    my $case = $self->{case};
    my $wire = PgHaWire->new($self->{address_of}->($name), database => $case->{database} // 'postgres',
        application_name => "$self->{schema} $name", search_path => $self->{schema}, deadlock_timeout => 200);
    die "$case->{name}: the login of $name has failed: " . $wire->error('M') . "\n" if $wire->login ne 'ready I';
    return $wire;
}

# A session that has idled with row locks ends with its primary. Its client reconnects, and has lost the transaction.
sub continue_after_lost_locks {
    my ($self, $session, $step) = @_;
    my $wire = $session->{wire} = $self->log_in($step->{session});
    return $wire->query('BEGIN') && $wire->query('ROLLBACK') if $step->{sql} =~ /^\s*(?:ROLLBACK|ABORT)[\s;]*\z/i;
    $wire->must('BEGIN') if $step->{sql} !~ /^\s*(?:COMMIT|END)\b/i;
    return $wire->query(q{DO 'BEGIN RAISE serialization_failure; END'});
}

sub case { return $_[0]{case}; }

sub admin {
    my ($self) = @_;
    return $self->{admin}->($self->{case}{database} // 'postgres')->must("SET search_path = $self->{schema}");
}

# The steps in the order in which they were sent. Each has `step`, `answer`, and any `detail` of its error. The failover
# is one of them, and the steps that it has found unanswered have `was_waiting`.
sub history { return @{ $_[0]{sent} }; }

sub pending { return grep { $_->{pending} } values %{ $_[0]{sessions} }; }

# An answer's rows are sorted, because their order depends on where the server has stored them.
sub receive {
    my ($self) = @_;
    my $answers = 0;
    for my $session ($self->pending) {
        my ($wire, $sent) = @$session{qw(wire pending)};
        while ($session->{pending} && $wire->has_input(0)) {
            my ($type, $body) = $wire->next_message;
            my @text = $wire->describe($type, $body);
            push @{ $sent->{ $type eq 'D' ? 'rows' : 'parts' } }, @text;
            $sent->{detail} = $wire->error('D') if $type eq 'E';
            next if $type ne 'Z' && defined $body;
            $sent->{answer} = join '; ', sort(@{ $sent->{rows} // [] }), @{ $sent->{parts} };
            $sent->{answer} = $self->continue_after_lost_locks($session, $sent->{step})
                if $session->{locks_rows} && $sent->{answer} eq 'FATAL 57P01; closed';
            $session->{locks_rows} = $sent->{answer} !~ /ready I\z/
                && ($session->{locks_rows} || $sent->{step}{sql} =~ /\bFOR\s+(?:UPDATE|NO|SHARE|KEY)\b/i);
            delete $session->{pending};
            $answers++;
        }
    }
    return $answers;
}

# Returns the index of the first step before the mark whose session is free.
sub next_step {
    my ($self, $mark) = @_;
    my $unsent = $self->{unsent};
    for my $index (0 .. $#$unsent) {
        my $name = $unsent->[$index]{session};
        return if ($unsent->[$index]{mark} // '') eq $mark;
        return $index if $name && !$self->{sessions}{$name}{pending} && !$self->is_paused($name, $mark);
    }
    return;
}

sub is_paused { my ($self, $name, $mark) = @_; return $mark eq 'resume' && $self->{case}{late}{$name}; }

# Returns "sent", "waits", or "done" if nothing more can happen before the mark.
sub try_step {
    my ($self, $mark, $blocked) = @_;
    my @waiting = grep { $self->{sessions}{$_}{pending} } keys %{ $self->{sessions} };
    return 'waits' if grep { !$blocked->{"$self->{schema} $_"} && !$self->is_paused($_, $mark) } @waiting;
    my $index = $self->next_step($mark) // return @waiting && $mark eq 'end' ? 'waits' : 'done';
    my $step = splice @{ $self->{unsent} }, $index, 1;
    my $session = $self->{sessions}{ $step->{session} };
    push @{ $self->{sent} }, $session->{pending} = { step => $step };
    $session->{wire}->put(simple($step->{sql}));
    return 'sent';
}

# Runs the scripts up to the mark, or to "end". Takes a direct session of the primary, which sees who waits for a lock.
sub advance {
    my ($observer, $mark, @scripts) = @_;
    my ($blocked, $last_progress, @running) = ({}, time, @scripts);
    while (@running) {
        my $has_progress = 0;
        @running = grep {
            my $answers = $_->receive;
            my $state = $_->try_step($mark, $answers ? {} : $blocked);
            $has_progress ||= $answers || $state ne 'waits';
            $state ne 'done';
        } @running;
        $blocked = {};
        $last_progress = time if $has_progress;
        next if $has_progress;
        die "no step has ended for 120 s in:\n" . $running[0]->text . "\n" if time > $last_progress + 120;
        sleep 0.005;
        $blocked = { map { $_ => 1 } split /; /, $observer->value(q{SELECT application_name FROM pg_stat_activity
            WHERE CASE WHEN wait_event_type = 'Lock' THEN pg_blocking_pids(pid) <> '{}' END}) };
    }
    $_->note_failover for $mark eq 'failover' ? @scripts : ();
    $_->{sent_before_resume} = @{ $_->{sent} } for $mark eq 'resume' ? @scripts : ();
    return;
}

sub note_failover {
    my ($self) = @_;
    $_->{pending}{was_waiting} = 1 for $self->pending;
    push @{ $self->{sent} }, { step => { mark => 'failover' } };
    return;
}

# Closes the sessions, keeps the rows of each table for rows(), and drops the schema.
sub finish {
    my ($self) = @_;
    $_->{wire}->put(message('X')) for values %{ delete $self->{sessions} // {} };
    my $admin = $self->admin;
    my $tables = $admin->value(qq{SELECT string_agg(quote_ident(relname), ' ') FROM pg_class
        WHERE relkind = 'r' AND relnamespace = '$self->{schema}'::regnamespace});
    for my $table ($tables eq 'NULL' ? () : split ' ', $tables) {
        my @answer = split /; /, $admin->query("TABLE ONLY $table");
        die "$table: @answer\n" if $admin->error('C');
        $self->{rows}{$table} = [ sort @answer[ 0 .. $#answer - 2 ] ];
    }
    $admin->must("DROP SCHEMA $self->{schema} CASCADE");
    return $self;
}

sub rows { my ($self, $table) = @_; return map { [ split /\|/ ] } @{ $self->{rows}{$table} }; }

sub data {
    my ($self) = @_;
    return join '', map { "$_: " . join(', ', @{ $self->{rows}{$_} }) . "\n" } sort keys %{ $self->{rows} // {} };
}

# The steps in the order in which they were sent, with their answers.
sub text {
    my ($self) = @_;
    my $case = $self->{case};
    my @late = grep { $case->{late}{$_} } sessions_of(@{ $case->{steps} });
    my $text = join '', map { s/\s+/ /gr . ";\n" } @{ $case->{setup} };
    my $count = 0;
    for my $sent ($self->history) {
        my $step = $sent->{step};
        $text .= "-- that router continues\n" if $count++ == ($self->{sent_before_resume} // -1);
        $text .= "-- the primary changes; the router of (@late) pauses\n" if $step->{mark};
        next if $step->{mark} || $step->{is_cleanup};
        $text .= "$step->{session}: " . $step->{sql} =~ s/\s+/ /gr . ' -> ' . ($sent->{was_waiting} ? 'waits; ' : '')
            . ($sent->{answer} // '?') . "\n";
    }
    return $text . $self->data;
}

1;
