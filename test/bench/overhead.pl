# SPDX-License-Identifier: PostgreSQL
#
# What pg_ha costs a server that works: pgbench's TPC-B-like transactions on a primary with two standbys,
# with pg_ha and with stock PostgreSQL, both waiting for one standby (`ANY 1`).
#
# A machine's speed may change by a tenth within seconds, which hides a percent.  So the clusters take turns of 50 ms, in which
# the clients of the others stand still.  And one cluster is by chance a little faster than its twin, so each round has new ones.
# There are two without pg_ha: what they differ by is what the method cannot tell.
#
# With --at-once all three work at the same time, and the figure is the processor time for a transaction: that scatters less.
#
# Both ratios leave out pg_ha's workers, which take as much without any transaction.  Their share of a core is told beside it.
#
# Started by scripts/bench overhead.  Prints a JSON line after each round, about all until then; progress goes to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use List::Util qw(shuffle sum);
use PgHaCluster;
use PgHaStock;
use Test::More;
use Time::HiRes qw(sleep time);

my ($rounds, $seconds, $clients, $scale, $fsync, $at_once) = (15, 10, 8, 10, 'on', 0);
GetOptions('rounds=i' => \$rounds, 'seconds=i' => \$seconds, 'clients=i' => \$clients, 'scale=i' => \$scale, 'fsync=s' => \$fsync,
    'at-once' => \$at_once) or exit 2;
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

my ($turn_seconds, $warm_up_seconds) = (0.05, 2);

# Autovacuum would fall into the turns of one cluster and not of another.  And a scan of the small tables costs as much as they have
# happened to grow.
sub make_side {
    my ($name) = @_;
    my $cluster = PgHaCluster->new(limit => 86_400, segment_mb => 16, nodes => [ map { "$name$_" } '', 1, 2 ],
        settings => "fsync = $fsync\nshared_buffers = 128MB\nmax_wal_size = 4GB\nautovacuum = off\nenable_seqscan = off\n");
    $name eq 'pg_ha' ? $cluster->start_all : start_stock($cluster, $cluster->names);
    return { name => $name, cluster => $cluster };
}

# All at once: the cluster whose tables are made first may be some percent slower for good.
sub load {
    my @sides = @_;
    my @loads = map { $_->{cluster}->spawn({ log => $_->{cluster}->dir . '/pgbench.log',
        command => [ pgbench_command(@$_{qw(cluster name)}, '-i', '-q', '-s', $scale) ] }) } @sides;
    waitpid($_, 0) && $? == 0 or die "pgbench has not made its tables\n" for @loads;
    for my $side (@sides) {
        my $cluster = $side->{cluster};
        $cluster->sql($side->{name}, $_) for 'SELECT pg_switch_wal()', 'CREATE TABLE last_of_load ()';
        $cluster->poll($_, q{SELECT to_regclass('last_of_load')}, 'last_of_load', "$_ has replayed the load") for $cluster->names;
    }
    system 'sync';
}

sub start_clients {
    my ($side) = @_;
    my $command = [ pgbench_command(@$side{qw(cluster name)}, '-c', $clients, '-j', 2, '-n', '-T', 86_400) ];
    my $pid = $side->{cluster}->spawn({ log => $side->{cluster}->dir . '/pgbench.log', command => $command });
    push @{ $side->{cluster}->node($side->{name})->{family} }, $side->{clients} = $pid;    # they end with it
    $side->{cluster}->poll($side->{name}, q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'}, $clients, 'the clients work');
    kill 'STOP', $pid;
}

sub transactions { return $_[0]{cluster}->sql($_[0]{name}, 'SELECT pg_current_xact_id()'); }

# Transactions a second of its own turns, for each side.
sub by_turns {
    my ($each, @sides) = @_;
    my (%before, %had);
    $before{ $_->{name} } = transactions($_) for @sides;
    for my $side (map { shuffle @sides } 1 .. $each / $turn_seconds) {
        my $began = time;
        kill 'CONT', $side->{clients};
        sleep $turn_seconds;
        kill 'STOP', $side->{clients};
        $had{ $side->{name} } += time - $began;
    }
    return map { $_->{name} => (transactions($_) - $before{ $_->{name} }) / $had{ $_->{name} } } @sides;
}

# Of all three servers: of pg_ha's workers, or of the other processes.
sub cpu_seconds {
    my ($side, $of_workers) = @_;
    my $cluster = $side->{cluster};
    my @processes = map { PgHaCluster::family($cluster->postmaster($_)) } $cluster->names;
    @processes = grep { PgHaCluster::read_file("/proc/$_/cmdline") =~ /^postgres: pg_ha / xor !$of_workers } @processes;
    return sum(map { PgHaCluster::read_file($_) =~ /(\d+)/ } map { glob "/proc/$_/task/*/schedstat" } @processes) / 1e9;
}

# Microseconds of processor time for a transaction, for each side.
sub at_once {
    my ($length, @sides) = @_;
    my %before = map { $_->{name} => [ transactions($_), cpu_seconds($_) ] } @sides;
    kill 'CONT', map { $_->{clients} } @sides;
    sleep $length;
    kill 'STOP', map { $_->{clients} } @sides;
    return map { $_->{name} => 1e6 * (cpu_seconds($_) - $before{ $_->{name} }[1]) / (transactions($_) - $before{ $_->{name} }[0]) } @sides;
}

my ($method, $measure, $unit) = $at_once ? (\&at_once, qw(cpu us)) : (\&by_turns, qw(turns tps));

sub round {
    my @sides = map { make_side($_) } shuffle qw(pg_ha stock twin);
    my ($ours) = grep { $_->{name} eq 'pg_ha' } @sides;
    load(@sides);
    start_clients($_) for @sides;
    $method->($warm_up_seconds, @sides);
    my ($began, $workers) = (time, cpu_seconds($ours, 1));
    my %result = $method->($seconds, @sides);
    $workers = (cpu_seconds($ours, 1) - $workers) / (time - $began);
    PgHaCluster::is_running($_->{clients}) or $_->{cluster}->give_up('pgbench has ended') for @sides;
    $_->{cluster}->end for @sides;
    my $without = ($result{stock} + $result{twin}) / 2;
    return { ratio => $result{pg_ha} / $without, control => $result{twin} / $result{stock}, workers => $workers, with => $result{pg_ha}, without => $without };
}

# And twice its standard error.
sub mean {
    my $mean = sum(@_) / @_;
    return ($mean, @_ < 2 ? 0 : 2 * sqrt(sum(map { ($_ - $mean)**2 } @_) / $#_ / @_));
}

my @results;
sub all_of { my ($key) = @_; return map { $_->{$key} } @results; }
for my $number (1 .. $rounds) {
    push @results, round();
    printf STDERR "fsync %s: round %d of %d: %.0f $unit with pg_ha, %.0f without, ratio %.3f; of the two without %.3f\n",
        $fsync, $number, $rounds, @{ $results[-1] }{qw(with without ratio control)};
    printf qq({"measure": "${measure}_fsync_%s", "n": %d, "ratio": %.4f, "ratio_error": %.4f, "control": %.4f, "control_error": %.4f, "workers": %.4f, )
        . qq("${unit}_with": %.0f, "${unit}_without": %.0f, "clients": %d, "seconds": %d}\n),
        $fsync, $number, mean(all_of('ratio')), mean(all_of('control')), (map { (mean(all_of($_)))[0] } qw(workers with without)), $clients, $seconds;
}
done_testing();
