# SPDX-License-Identifier: PostgreSQL
#
# What the benchmarks that compare tools share: a scratch directory under the servers' user, a guard process, and the
# client (test/ledger) with its file.  It must never signal a process that does not descend from the guard.
package Harness;

use strict;
use warnings;
use Exporter 'import';
use File::Copy qw(copy);
use JSON::PP qw(decode_json);
use PgHaCluster;
use POSIX ();
use Time::HiRes qw(sleep clock_gettime);

our @EXPORT = qw(now progress enter end_all start_ledger acknowledged longest_gap series verdict);

my $boottime = 7;    # CLOCK_BOOTTIME, the ledger's clock
my $ledger;          # a copy of the program that the servers' user can run
my $runs = 0;

sub now { return clock_gettime($boottime); }
sub progress { printf STDERR "%s  %s\n", POSIX::strftime('%H:%M:%S', localtime), join '', @_; return; }

# ---- processes ----

# An orphan stays a zombie until its new parent reaps it, and an agent that waits for its end would wait as long.  So
# one process only reaps, while its child works.  At the end it kills what is left.
sub guard {
    my ($dir) = @_;
    PgHaCluster::become_subreaper();
    my $work = fork() // die "fork: $!";
    return if !$work;
    local @SIG{qw(INT TERM)} = (sub { kill 'TERM', $work }) x 2;
    my $ended = 0;
    $ended = wait() until $ended == $work;
    my $status = $?;
    my (undef, @left) = PgHaCluster::family($$);
    kill 'KILL', @left;
    PgHaCluster::remove_shared_memory($_) for glob "$dir/*/*/data";
    exit($status ? 1 : 0);
}

# Returns in a child of the guard, as the servers' user, with an environment that names no other server.
sub enter {
    my ($dir, $bindir, $built_ledger) = @_;
    $ledger = "$dir/ledger";
    copy($built_ledger, $ledger) or die "copy $built_ledger: $!\n";
    chmod 0755, $ledger;
    PgHaCluster::drop_root($dir);
    mkdir "$dir/home";
    @ENV{qw(HOME XDG_CONFIG_HOME XDG_DATA_HOME XDG_RUNTIME_DIR)} = ("$dir/home") x 4;
    delete @ENV{qw(PGHOST PGPORT PGUSER PGDATABASE PGDATA PGOPTIONS PGSERVICE)};
    $ENV{PATH} = "$bindir:$ENV{PATH}";
    return guard($dir);
}

# Kills all that was started for the cluster in this directory.  Helpers that are root (PgHaRoot) stay.
sub end_all {
    my ($cluster_dir) = @_;
    my @started = grep { $_ != $$ && $_ != getppid && kill 0, $_ } PgHaCluster::family(getppid);
    kill 'KILL', @started;
    sleep 0.05 while grep { PgHaCluster::is_running($_) } @started;
    PgHaCluster::remove_shared_memory($_) for glob "$cluster_dir/*/data";
    return;
}

# ---- the client ----

# Starts eight sessions, with further options of `ledger application`.
sub start_ledger {
    my ($cluster, @options) = @_;
    my $file = "$cluster->{dir}/acknowledged-" . ++$runs;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDOUT, '>>', "$cluster->{dir}/ledger.log";
        open STDERR, '>&', \*STDOUT;
        exec $ledger, 'application', '--hosts', $cluster->addresses, '--out', $file, '--sessions', 8,
            '--first-id', $runs * 10_000_000, @options
            or POSIX::_exit(127);
    }
    return { pid => $pid, file => $file, acknowledged => [], failed => 0 };
}

# Returns [begin, end, timeline, address] of all acknowledgements so far, ordered by their end, with times in seconds.
# Counts the failed transactions in $run->{failed}.
sub acknowledged {
    my ($run) = @_;
    open my $in, '<', $run->{file} or return [];
    seek $in, $run->{read} // 0, 0;
    while (my $line = <$in>) {
        last unless $line =~ /\n$/;
        $run->{read} += length $line;
        my (undef, $address, $begin, $end, $timeline, $outcome) = split ' ', $line;
        push @{ $run->{acknowledged} }, [ $begin / 1e9, $end / 1e9, $timeline, $address ] if $outcome eq 'A';
        ++$run->{failed} if $outcome eq 'U' || $outcome eq 'R';
    }
    return $run->{acknowledged};
}

# The longest time without an acknowledgement between the two times.
sub longest_gap {
    my ($run, $from, $to) = @_;
    my ($longest, $before) = (0, $from);
    for my $end (map { $_->[1] } @{ acknowledged($run) }) {
        last if $end > $to;
        $longest = $end - $before if $end > $from && $end - $before > $longest;
        $before = $end;
    }
    return $to - $before > $longest ? $to - $before : $longest;
}

# Acknowledgements in each tenth of a second, from 2 s before the given time on.
sub series {
    my ($run, $from) = @_;
    my @series;
    for (@{ acknowledged($run) }) {
        my $bucket = int(($_->[1] - $from + 2) * 10);
        ++$series[$bucket] if $_->[1] >= $from - 2;
    }
    return [ map { $_ // 0 } @series ];
}

# Stops the clients, and compares their files with the primary's rows.
sub verdict {
    my ($cluster, $primary, @runs) = @_;
    my @pids = map { $_->{pid} } @runs;
    kill 'TERM', @pids;
    $cluster->until_true(20, 'the ledgers end', sub { !grep { PgHaCluster::is_running($_) } @pids });
    my ($status, $out, $err) = PgHaCluster::run_command(120, $ledger, 'verify', '--hosts',
        $cluster->addresses($primary), '--out', join ',', map { $_->{file} } @runs);
    die "the ledger cannot be verified: $err" if $status > 1;
    return decode_json($out);
}

1;
