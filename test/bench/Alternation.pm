# SPDX-License-Identifier: PostgreSQL
#
# Compares paths to a server under one load. Each path has a client program of its own, which stays connected. Only one
# of them runs at a time, for a fraction of a second, so a change of the machine's speed affects all paths alike.
package Alternation;

use strict;
use warnings;
use Bench qw(in_turn);
use Figures qw(sorted);
use List::Util qw(sum0);
use PgHaCluster;
use Time::HiRes qw(sleep time);

sub threads_of { my (@pids) = @_; return map { glob "/proc/$_/task/*/schedstat" } @pids; }
sub cpu_ns { my (@threads) = @_; return sum0 map { PgHaCluster::read_file($_) =~ /^(\d+)/ } @threads; }

# The requests that the client has sent before it was stopped belong to its slice.
sub wait_until_drained {
    my ($path) = @_;
    my @threads = threads_of($path->{pid});
    my ($last_work, $ns) = (time, cpu_ns(@threads));
    while (time < $last_work + 0.005) {
        sleep 0.001;
        my $now_ns = cpu_ns(@threads);
        ($last_work, $ns) = (time, $now_ns) if $now_ns > $ns;
    }
    return $last_work;
}

sub run_slice {
    my ($run, $seconds, $threads) = @_;
    my @pooler = threads_of($run->{path}{pid});
    my %slice = (all_ns => -cpu_ns(@$threads), pooler_ns => -cpu_ns(@pooler), begin => time, count => 0);
    kill 'CONT', $run->{pid};
    sleep $seconds;
    kill 'STOP', $run->{pid};
    $slice{end} = wait_until_drained($run->{path});
    $slice{all_ns} += cpu_ns(@$threads);
    $slice{pooler_ns} += cpu_ns(@pooler);
    return \%slice;
}

sub start_client {
    my ($cluster, $run, $command) = @_;
    unlink glob "$run->{log}.*";
    $run->{pid} = $cluster->start_program($run->{name}, $command->($run->{path}, "$run->{log}.times"));
    $cluster->until_true(120, 'the client runs',
        sub { !PgHaCluster::is_running($run->{pid}) || grep { -s } glob "$run->{log}.times*" });
    sleep 0.3;
    return kill 'STOP', $run->{pid};
}

# A transaction counts for the slice in which it ends. Its latency leaves out the turns of the other paths.
sub read_log {
    my ($cluster, $run) = @_;
    $cluster->until_true(120, 'the client ends', sub { !PgHaCluster::is_running($run->{pid}) });
    for my $file (glob "$run->{log}.times*") {
        my ($slices, $at) = ($run->{slices}, 0);
        for my $line (split /\n/, PgHaCluster::read_file($file)) {
            my (undef, undef, $us, undef, $second, $fraction) = split ' ', $line;
            my $end = $second + $fraction / 1e6;
            $at++ while $at < @$slices && $end > $slices->[$at]{end};
            next if $at == @$slices || $end < $slices->[$at]{begin};
            $slices->[$at]{count}++;
            my ($begin, $first) = ($end - $us / 1e6, $at);
            for (; $first > 0 && $begin < $slices->[$first]{begin}; $first--) {
                $us -= 1e6 * ($slices->[$first]{begin} - $slices->[ $first - 1 ]{end});
            }
            push @{ $run->{latencies} }, $us if $begin >= $slices->[$first]{begin};
        }
    }
    my $report = PgHaCluster::read_file("$run->{log}.log");
    $cluster->give_up("the client of $run->{path}{name} has failed: $report")
        if !$run->{latencies} || $report =~ /error/i;
    return;
}

sub figures_of {
    my ($run) = @_;
    my @slices = @{ $run->{slices} };
    my @us = sorted(@{ $run->{latencies} });
    my $per_transaction = sub { my ($key) = @_; [ map { $_->{$key} / 1000 / ($_->{count} || 1) } @slices ] };
    return { tps => [ map { ($_->{count} || 1) / ($_->{end} - $_->{begin}) } @slices ],
        all_us => $per_transaction->('all_ns'), pooler_us => $per_transaction->('pooler_ns'),
        p99_ms => $us[ 0.99 * $#us ] / 1000 };
}

# Options:
#   paths    each has a name, and the pid of its pooler
#   command  gets a path and a file name, and returns the client's command. The client writes a line for each
#            transaction to files that begin with that name, as "pgbench --log" does. It ends at SIGALRM.
#   rounds   each path runs once in a round, for so many `seconds`
# Returns for each path: p99_ms, and lists with a value for each round: tps, and the CPU time for a transaction in
# all_us and pooler_us. The former includes the client and all servers.
sub compare {
    my ($cluster, %option) = @_;
    my @runs = map { { path => $option{paths}[$_], name => "client$_", log => $cluster->dir . "/client$_" } }
        0 .. $#{ $option{paths} };
    local $ENV{PGCONNECT_TIMEOUT} = 600;    # a client may be stopped in a login while the others start
    start_client($cluster, $_, $option{command}) for @runs;
    for my $round (0 .. $option{rounds}) {
        my @threads = threads_of(grep { $_ != $$ } PgHaCluster::family($$));
        for my $run (in_turn($round, $round % (2 * @runs) < @runs ? @runs : reverse @runs)) {
            my $slice = run_slice($run, $option{seconds}, \@threads);
            push @{ $run->{slices} }, $slice if $round > 0;
        }
    }
    PgHaCluster::is_running($_->{pid}) or $cluster->give_up("the client of $_->{path}{name} has ended early") for @runs;
    kill $_, map { $_->{pid} } @runs for qw(ALRM CONT);
    read_log($cluster, $_) for @runs;
    return map { figures_of($_) } @runs;
}

1;
