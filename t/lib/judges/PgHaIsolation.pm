# SPDX-License-Identifier: PostgreSQL
#
# Permutations in the format of PostgreSQL's isolation tests, with a failover between two steps. The answers and the
# final rows must be those of some execution on direct connections, in which a client may roll an open transaction back
# and repeat it. The answers of a transaction that has failed with 40001 or a deadlock are not compared.
package PgHaIsolation;

use strict;
use warnings;
use List::Util qw(any first);
use PgHaScript qw(interleave sessions_of with_failover);

# What reaches beyond a schema, differs between two executions, ends or pins a session, or has a million rows.
my $unsuitable = join '|', qw(\bpg_(?!typeof) CONCURRENTLY \bDEFERRABLE\b public\. \b(?:xmin|xmax|ctid)\b txid_ _timeout
    \bLOCK\b \bLISTEN\b \bPREPARE\b \bTEMP(?:ORARY)?\b \b(?:ROLE|USER|SCHEMA|DATABASE|EXTENSION|GRANT)\b
    \b(?:big)?serial\b nextval \bVACUUM\b \bEXPLAIN\b parallel random \bnow\b LANGUAGE\s+C\b
    \b1000000\b);

sub without_unsuitable {
    my ($spec) = @_;
    my $are_suitable = sub { !any { (ref ? $_->{sql} : $_) =~ /$unsuitable/i } @_ };
    my $listed = $spec->{permutations};
    return if !$are_suitable->(@{ $spec->{setup} }, @{ $spec->{first_steps} // [] });
    return $are_suitable->(values %{ $spec->{step} }) ? $spec : () if !@$listed;
    @$listed = grep { $are_suitable->(@$_) } @$listed;
    return @$listed ? $spec : ();
}

# Returns nothing if no permutation of the test is suitable.
sub parse {
    my ($name, $text) = @_;
    my @tokens = grep { !/^#/ } $text =~ /(\#[^\n]*|\{.*?\}|"[^"]*"|\([^)]*\)|\w+)/gs;
    my ($spec, $session) = ({ name => $name, setup => [], permutations => [] });
    my $next = sub { shift(@tokens) =~ s/^[{"]\s*|\s*[}"]\z//gr =~ s/SET deadlock_timeout = '\w+';?//gr };
    while (@tokens) {
        my $word = $next->();
        if ($word eq 'session') { $session = $next->(); }
        elsif ($word eq 'teardown') { $next->(); }
        elsif ($word eq 'permutation') { push @{ $spec->{permutations} }, []; }
        elsif ($word eq 'setup' && !$session) { push @{ $spec->{setup} }, $next->(); }
        elsif ($word eq 'setup') { push @{ $spec->{first_steps} }, { session => $session, sql => $next->() }; }
        elsif ($word eq 'step') {
            my $step = $spec->{step}{ $next->() } = { session => $session };
            $step->{sql} = $next->();
            push @{ $spec->{steps_of}{$session} }, $step;
        }
        elsif ($word !~ /^\(/) { push @{ $spec->{permutations}[-1] }, $spec->{step}{$word} // die "$name: $word?\n"; }
    }
    return without_unsuitable($spec);
}

# As in PostgreSQL, a test without permutations stands for all orders of its steps.
sub generate {
    my ($seed, @specs) = @_;
    srand $seed;
    my $spec = $specs[ rand @specs ];
    my ($listed, $steps_of) = @$spec{qw(permutations steps_of)};
    my @steps = @$listed ? @{ $listed->[ rand @$listed ] } : interleave(@$steps_of{ sort keys %$steps_of });
    my %late = map { $_ => rand() < 0.5 } sessions_of(@steps);
    my $part = 0;
    @steps = map { { %$_, part => ++$part } } grep { exists $late{ $_->{session} // '' } || $_->{mark} }
        @{ $spec->{first_steps} // [] }, with_failover(@steps);
    return { name => "seed $seed, $spec->{name}", setup => $spec->{setup}, steps => \@steps, late => \%late,
        judge => \&judge };
}

# Gives each sent step its position and its transaction, which ends when the session is idle. Returns the transactions.
sub transactions_of {
    my @history = @_;
    my (%open, @transactions, $is_after);
    for my $position (0 .. $#history) {
        my $sent = $history[$position];
        $sent->{position} = $position;
        if ($sent->{step}{mark}) {
            $is_after = 1;
            $_->{is_interrupted} = 1 for values %open;
            next;
        }
        my $session = $sent->{step}{session};
        push @transactions, $open{$session} = { session => $session } if !$open{$session};
        my $transaction = $sent->{transaction} = $open{$session};
        push @{ $transaction->{ $is_after || $sent->{was_waiting} ? 'after' : 'before' } }, $sent;
        $transaction->{failure} //= $sent if $sent->{answer} =~ /ERROR 40(?:001|P01)/;
        $transaction->{is_interrupted} = 1 if $sent->{was_waiting};
        delete $open{$session} if $sent->{answer} =~ /ready I\z/;
    }
    return @transactions;
}

# Returns [position, step] for each step that stands for the transaction in one direct execution.
sub place {
    my ($transaction, $attempt, $failover, $end) = @_;
    my @before = @{ $transaction->{before} // [] };
    my @sent = (@before, @{ $transaction->{after} // [] });
    my $copy = sub { [ $_[1] // $_[0]{position}, { %{ $_[0]{step} }, original => $_[0] } ] };
    my $rollback = sub { [ $_[0], { session => $transaction->{session}, sql => 'ROLLBACK' } ] };
    my $failure = $attempt == 0 || ($attempt > 1 && rand() < 0.15) ? undef : $transaction->{failure};
    my $repeats = $transaction->{is_interrupted} && $attempt > 1 && rand() < 0.8;
    return if $failure && !$repeats && ($attempt == 1 || rand() < 0.5);
    @sent = grep { $_->{position} < $failure->{position} } @sent if $failure;
    my @last = $failure ? $rollback->($failure->{position}) : ();
    return ((map { $copy->($_) } @sent), @last) if !$repeats;

    my @first_try = ((map { $copy->($_) } @before), $rollback->($failover));
    return @first_try if $failure && ($failure->{position} < $failover || rand() < 0.5);
    my @later = grep { $_->{position} > $failover } @sent;
    my @repeated = grep { $_->{position} < $failover } @sent;
    my $limit = $transaction->{next_position} // $end;
    my $start = $failover + (rand() < 0.5 ? rand() : rand($limit - $failover));
    my $spread = rand() < 0.6 ? 1e-6 : $limit - $start;
    my @positions = sort { $a <=> $b } map { $start + rand $spread } @repeated;
    return (@first_try, (map { $copy->($repeated[$_], $positions[$_]) } 0 .. $#repeated), (map { $copy->($_) } @later),
        @last);
}

# The first attempt is the order of the routed execution, and the second leaves out the failed transactions. The others
# are random, but keep the order of what the clients have sent.
sub direct_case {
    my ($script, $attempt, @transactions) = @_;
    my @history = $script->history;
    my $failover = (first { $_->{step}{mark} } @history)->{position};
    for my $transaction (@transactions) {
        my $next = first { $_->{step}{session} eq $transaction->{session} } @history[ $failover + 1 .. $#history ];
        $transaction->{next_position} = $next && $next->{position};
    }
    my @placed = map { place($_, $attempt, $failover, scalar @history) } @transactions;
    return { %{ $script->case }, steps => [ map { $_->[1] } sort { $a->[0] <=> $b->[0] } @placed ] };
}

sub agrees {
    my ($script, $direct) = @_;
    my %answer_to = map { $_->{step}{original} => $_->{answer} } grep { $_->{step}{original} } $direct->history;
    return $script->data eq $direct->data
        && !any { $_->{transaction} && !$_->{transaction}{failure} && $_->{answer} ne $answer_to{$_} } $script->history;
}

# Takes a function that executes cases on direct connections. Returns a finding, or nothing.
sub judge {
    my ($script, $run_directly) = @_;
    my @transactions = transactions_of($script->history);
    my ($attempts, %is_tried) = (0);
    srand 1;
    for my $count (1, 1, 4, 10, (25) x 16) {
        my @cases = grep { !$is_tried{ join ',', map { $_->{original} // $_->{session} } @{ $_->{steps} } }++ }
            map { direct_case($script, $attempts++, @transactions) } 1 .. $count;
        return if any { agrees($script, $_) } $run_directly->(@cases);
    }
    return 'none of ' . keys(%is_tried) . ' direct executions has this result';
}

1;
