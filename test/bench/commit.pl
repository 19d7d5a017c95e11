# SPDX-License-Identifier: PostgreSQL
#
# How long a commit takes, with pg_ha and with stock PostgreSQL, both waiting for one of two standbys (`ANY 1`): for 1 to 64
# clients, and for servers that stand side by side, or so far apart that a packet takes 1 or 20 ms there and back.
# All six servers are up, and are measured by turns.
#
# Started by scripts/bench overhead.  Prints a JSON line for each distance and number of clients; progress goes to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use PgHaCluster;
use PgHaNetwork;
use PgHaStock;
use Test::More;

my ($rounds, $seconds, $fsync) = (4, 4, 'on');
GetOptions('rounds=i' => \$rounds, 'seconds=i' => \$seconds, 'fsync=s' => \$fsync) or exit 2;
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

my $one_place = PgHaNetwork::unavailable();
print STDERR "only for servers side by side: $one_place\n" if $one_place;
my %servers = (with => [qw(london paris rome)], without => [qw(stock stock1 stock2)]);
my $cluster = ($one_place ? 'PgHaCluster' : 'PgHaNetwork')->new(nodes => [ map { @$_ } @servers{qw(with without)} ], limit => 86_400,
    segment_mb => 16, files => $one_place ? [] : ['slow_link']);

sub start_both {
    my ($first, @others) = @{ $servers{with} };
    my $members = join ', ', map { "$_->{host}:$_->{peer_port}" } map { $cluster->node($_) } $first, @others;
    $cluster->{settings} = "fsync = $fsync\nshared_buffers = 128MB\nmax_wal_size = 4GB\npg_ha.peers = '$members'\n";
    $cluster->start_first;
    for my $name (@others) {
        $cluster->clone($name, $first);
        $cluster->start($name);
    }
    $cluster->poll($first, 'SELECT failover_possible, voters FROM ha_cluster', 't|3', 'all three vote');
    start_stock($cluster, @{ $servers{without} });
    $cluster->sql($servers{$_}[0], 'CREATE TABLE commits (id bigint)') for keys %servers;
}

# There and back, so each way half of it.
sub move_apart {
    my ($ms) = @_;
    for my $group (values %servers) {
        for my $from (@$group) {
            $cluster->delay_one_way($from, $_, $ms / 2) for grep { $_ ne $from } @$group;
        }
    }
}

# Milliseconds of each transaction; pgbench has written them to files.
sub commits {
    my ($which, $clients) = @_;
    my $log = "$cluster->{dir}/commits";
    pgbench($cluster, $servers{$which}[0], '-c', $clients, '-j', $clients < 2 ? 1 : 2, qw(-n -M prepared), '-T', $seconds,
        '-f', "$cluster->{dir}/commit.sql", '-l', '--log-prefix', $log);
    my @files = glob "$log.*";
    my @ms = map { (split ' ')[2] / 1000 } map { split /\n/, PgHaCluster::read_file($_) } @files;
    unlink @files;
    $cluster->give_up("no commit within $seconds s of $clients clients: this machine is too busy") unless @ms;
    return @ms;
}

sub measure {
    my ($distance, $clients) = @_;
    my %ms = (with => [], without => []);
    for my $round (1 .. $rounds) {
        push @{ $ms{$_} }, commits($_, $clients) for $round % 2 ? qw(with without) : qw(without with);
    }
    my %at = map { my $which = $_; $which => [ map { quantile($_, @{ $ms{$which} }) } 0.5, 0.99 ] } keys %ms;
    printf STDERR "%g ms there and back, %d clients: median %.2f ms with pg_ha, %.2f without; 99 %%: %.2f, %.2f\n", $distance, $clients,
        map { ($at{with}[$_], $at{without}[$_]) } 0, 1;
    printf qq({"measure": "commit_fsync_%s", "distance_ms": %g, "clients": %d, "n": %d, "median_with": %.3f, "median_without": %.3f, )
        . qq("p99_with": %.3f, "p99_without": %.3f}\n), $fsync, $distance, $clients, scalar(@{ $ms{with} }), map { ($at{with}[$_], $at{without}[$_]) } 0, 1;
}

start_both();
PgHaCluster::write_file("$cluster->{dir}/commit.sql", "INSERT INTO commits VALUES (1);\n");
commits($_, 8) for keys %servers;    # warm
for my $distance ($one_place ? 0 : (0, 1, 20)) {
    move_apart($distance) if $distance;
    measure($distance, $_) for 1, 2, 4, 8, 16, 32, 64;
    $cluster->heal if $distance;
}
done_testing();
