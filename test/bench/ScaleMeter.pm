# SPDX-License-Identifier: PostgreSQL
#
# What a job costs. Its CPU time is that of all descendants of this process, so it includes the servers' part.
package ScaleMeter;

use strict;
use warnings;
use Exporter 'import';
use List::Util qw(max sum0);
use POSIX qw(sysconf _SC_CLK_TCK);
use PgHaCluster;
use Time::HiRes qw(clock_gettime time);

our @EXPORT_OK = qw(measure measure_command worker_megabytes);

sub descendants { return grep { $_ != $$ } PgHaCluster::family($$); }

sub cpu_of_exited_children {
    my ($pid) = @_;
    my @stat = split ' ', PgHaCluster::read_file("/proc/$pid/stat") =~ s{^.*\)}{}sr;
    return @stat ? ($stat[13] + $stat[14]) / sysconf(_SC_CLK_TCK) : 0;
}

# The clock is the one that clock_getcpuclockid(3) returns. /proc would round each process down to 10 ms.
sub cpu_so_far {
    my @counted = grep { PgHaCluster::read_file("/proc/$_/comm") ne "crowd\n" } descendants();    # not the clients
    my @used = map { cpu_of_exited_children($_) + max(0, clock_gettime(-8 * $_ - 6)) } @counted;
    return cpu_of_exited_children($$) + sum0(@used);
}

# Returns the seconds and the CPU seconds of the code.
sub measure {
    my ($code) = @_;
    my ($cpu, $begun) = (cpu_so_far(), time);
    $code->();
    return { seconds => time - $begun, cpu => max(0, cpu_so_far() - $cpu) };
}

# Also returns the command's own CPU time, the peak memory of its largest process, and its longest time without output.
sub measure_command {
    my ($cluster, @command) = @_;
    my $file = $cluster->dir . '/peak';
    my ($output, $silence, $silent_after) = ('', 0, '');
    my $result = measure(sub {
        open my $pipe, '-|', 'sh', '-c', 'exec /usr/bin/time -f %M,%U,%S -o "$0" "$@" 2>&1 </dev/null', $file, @command
            or die "sh: $!\n";
        for (my ($more, $since) = (1, time); $more; $since = time) {
            $more = sysread $pipe, my $piece, 65_536;
            ($silence, $silent_after) = (time - $since, $output =~ /(.*)\n\z/) if time - $since > $silence;
            $output = substr $output . $piece, -4000;
        }
        close $pipe or $cluster->give_up("@command:\n$output");
    });
    my ($kb, @cpu) = split /,/, PgHaCluster::read_file($file);
    return { %$result, own_cpu => sum0(@cpu), mb => $kb / 1024, silence => $silence, silent_after => $silent_after };
}

# The private memory of pg_ha's workers on all members.
sub worker_megabytes {
    my @workers = grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /^postgres: (?:\S+: )?pg_ha / } descendants();
    return sum0(map { PgHaCluster::read_file("/proc/$_/smaps_rollup") =~ /^Pss_Anon: +(\d+)/m } @workers) / 1024;
}

1;
