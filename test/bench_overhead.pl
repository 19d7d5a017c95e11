# SPDX-License-Identifier: PostgreSQL
#
# What pg_ha costs a server that works: pgbench's TPC-B-like transactions on a primary with two standbys,
# with pg_ha and with stock PostgreSQL, both waiting for one standby (`ANY 1`).  Both clusters stay up and
# are measured by turns, in pairs that begin with the one or the other; the figure is the ratio of a pair.
#
# A machine's speed may change by a tenth from one run to the next, which hides a percent.  So with --at-once both
# clusters work at the same time, and the figure is the ratio of their processor time for a transaction.  That leaves
# out pg_ha's own workers: they take as much without any transaction, which bench_failover.pl measures.
#
# Started by scripts/bench-overhead.  Prints a JSON line after each pair, about all until then; progress goes to stderr.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../t/lib";
use Getopt::Long;
use List::Util qw(sum);
use PgHaCluster;
use PgHaStock;
use POSIX ();
use Test::More;

my ($pairs, $seconds, $clients, $scale, $fsync, $at_once) = (15, 10, 8, 10, 'on', 0);
GetOptions('pairs=i' => \$pairs, 'seconds=i' => \$seconds, 'clients=i' => \$clients, 'scale=i' => \$scale, 'fsync=s' => \$fsync,
    'at-once' => \$at_once) or exit 2;
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

my %common = (limit => 86_400, segment_mb => 16, settings => "fsync = $fsync\nshared_buffers = 128MB\nmax_wal_size = 4GB\n");
my $with = PgHaCluster->new(%common);
$with->start_all;
my $without = PgHaCluster->new(%common, nodes => [qw(stock stock1 stock2)]);
start_stock($without, $without->names);

my @run = ('-c', $clients, '-j', 2, '-n', '-T', $seconds);
sub bench { return pgbench($_[0], ($_[0]->names)[0], @_[ 1 .. $#_ ]); }

# Some machines drop files from their cache that nobody has read for a minute: more of them where the tables were made first.
sub warm {
    my ($cluster) = @_;
    $cluster->must_run('find', (map { $cluster->data($_) . '/base' } $cluster->names), qw(-ignore_readdir_race -type f -exec cksum {} +));
}

sub tps {
    my ($cluster) = @_;
    warm($cluster);
    return bench($cluster, @run) =~ /^tps = ([\d.]+)/m ? $1 : 0;
}

# Of PostgreSQL's processes on all three servers, and of those that have ended.  A session counts once its postmaster has seen it end.
sub cpu_seconds {
    my ($cluster) = @_;
    my @processes;
    $cluster->until_true(60, 'the sessions have ended', sub {
        @processes = map { PgHaCluster::family($cluster->postmaster($_)) } $cluster->names;
        return !grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /^(postgres: postgres |\z)/ } @processes;
    });
    @processes = grep { PgHaCluster::read_file("/proc/$_/cmdline") !~ /^postgres: pg_ha / } @processes;
    my @ticks = map { (split ' ', PgHaCluster::read_file("/proc/$_/stat") =~ s/.*\) //sr)[ 11 .. 14 ] } @processes;
    return sum(@ticks) / POSIX::sysconf(POSIX::_SC_CLK_TCK);
}

# Microseconds for a transaction, of each cluster.
sub cpu_at_once {
    my @clusters = @_;
    warm($_) for @clusters;
    my @before = map { cpu_seconds($_) } @clusters;
    my @outputs = map { open my $output, '-|', pgbench_command($_, ($_->names)[0], @run) or die "pgbench: $!\n"; $output } @clusters;
    my @done = map { join('', <$_>) =~ /actually processed: (\d+)/ && close $_ ? $1 : die "pgbench has failed\n" } @outputs;
    return map { 1e6 * (cpu_seconds($clusters[$_]) - $before[$_]) / $done[$_] } 0 .. $#clusters;
}

for my $cluster ($with, $without) {
    bench($cluster, '-i', '-q', '-s', $scale);
    bench($cluster, @run);
}
my ($measure, $unit) = $at_once ? qw(cpu us) : qw(tpcb tps);
my (@ratios, @with, @without);
for my $pair (1 .. $pairs) {
    my @clusters = $pair % 2 ? ($with, $without) : ($without, $with);
    my %result;
    @result{@clusters} = $at_once ? cpu_at_once(@clusters) : map { tps($_) } @clusters;
    push @with, $result{$with};
    push @without, $result{$without};
    push @ratios, $with[-1] / $without[-1];
    printf STDERR "fsync %s: pair %d of %d: %.0f $unit with pg_ha, %.0f without, ratio %.3f\n", $fsync, $pair, $pairs, $with[-1], $without[-1], $ratios[-1];
    printf qq({"measure": "${measure}_fsync_%s", "n": %d, "ratio": %.4f, "ratio_q1": %.4f, "ratio_q3": %.4f, "${unit}_with": %.0f, )
        . qq("${unit}_without": %.0f, "clients": %d, "seconds": %d}\n),
        $fsync, $pair, (map { quantile($_, @ratios) } 0.5, 0.25, 0.75), quantile(0.5, @with), quantile(0.5, @without), $clients, $seconds;
}
done_testing();
