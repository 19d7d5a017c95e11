# SPDX-License-Identifier: PostgreSQL
#
# The CPU time of the probes in an idle cluster of three, by the kernel's accounting: the node worker's threads, the
# process "pg_ha probes" with its children, and all that the postmaster and its exited children have used. That includes
# each backend that a probe of any member has caused. The node worker's main thread, which copies results, is left out.
#
# Started by scripts/bench overhead with the number of seconds. Prints a JSON line for each member, a table to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use List::Util qw(sum0);
use POSIX qw(sysconf _SC_CLK_TCK);
use PgHaCluster;
use Test::More;
use Time::HiRes qw(sleep time);

Test::More->builder->output('/dev/null');
my $seconds = shift // die "usage: probes.pl SECONDS\n";

my $cluster = PgHaCluster->new(settings => "autovacuum = off\n", limit => $seconds + 300);
$cluster->start_all;

sub run_time { return (split ' ', PgHaCluster::read_file("$_[0]/schedstat"))[0] / 1e9; }

sub with_exited_children {
    my ($pid) = @_;
    my @stat = split ' ', PgHaCluster::read_file("/proc/$pid/stat") =~ s{^.*\)}{}sr;
    return run_time("/proc/$pid") + ($stat[13] + $stat[14]) / sysconf(_SC_CLK_TCK);
}

# Seconds so far: connection threads, file probes, postmaster and backends.
sub used {
    my ($name) = @_;
    my $worker = $cluster->process($name, 'pg_ha node');
    return [
        sum0(map { run_time($_) } grep { !m{/task/$worker$} } glob "/proc/$worker/task/*"),
        with_exited_children($cluster->process($name, 'pg_ha probes')),
        with_exited_children($cluster->postmaster($name)),
    ];
}

sleep 5;    # the set-up's own sessions exit
my %before = map { $_ => used($_) } $cluster->names;
my $began = time;
sleep $seconds;
my %after = map { $_ => used($_) } $cluster->names;
my $elapsed = time - $began;

print STDERR "\n| % of a core | connections | files | postmaster and backends | total |\n|---|---|---|---|---|\n";
for my $name ($cluster->names) {
    my @parts = map { 100 * ($after{$name}[$_] - $before{$name}[$_]) / $elapsed } 0 .. 2;
    my $role = $name eq 'london' ? 'primary' : 'standby';
    printf STDERR "| %s | %.3f | %.3f | %.3f | %.3f |\n", $role, @parts, sum0(@parts);
    printf qq({"measure": "probes_%s", "seconds": %d, "percent_of_core": %.3f}\n), $role, $elapsed, sum0(@parts);
}
done_testing();
