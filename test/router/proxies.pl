# SPDX-License-Identifier: PostgreSQL
#
# What the router costs: CPU time, latency and throughput beside other proxies, and memory for idle clients.
# Started by scripts/bench router. Prints Markdown tables.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(cpu_us figure header in_turn options pgbench resident_bytes);
use Figures qw(median row sorted thousands);
use IO::Socket::INET;
use List::Util qw(min);
use PgHaCluster;
use PgHaRouter;
use Proxies;
use ScramUser;
use Test::More;

my %option = options(rounds => 5, seconds => 2, rate => 4000, attached => 1000);
my $cluster = PgHaCluster->new(limit => 7200, more_ports => 4, segment_mb => 16, settings => <<"END");
shared_buffers = 128MB
max_connections = ${\($option{attached} + 100)}
pg_ha.lease_duration = '10s'
END
my $dir = $cluster->dir;

# ---- CPU time, latency and throughput ---------------------------------------------------------------

sub measure {
    my ($path, $load, @arguments) = @_;
    my $before = cpu_us($path->{pid});
    my $out = pgbench($cluster, $path->{port}, qw(-n -c 8 -j 2 -T), $option{seconds}, @arguments);
    my ($count, $tps) = $out =~ /actually processed: (\d+).*^tps = ([\d.]+)/ms or $cluster->give_up("pgbench: $out");
    push @{ $path->{"$load cpu"} }, (cpu_us($path->{pid}) - $before) / $count;
    push @{ $path->{"$load tps"} }, $tps;
    return;
}

# A latency runs from the sending of the statement, so pgbench's own delay against its schedule is left out.
sub measure_latency {
    my ($path) = @_;
    measure($path, 'fixed', '-S', "--rate=$option{rate}", '-l', "--log-prefix=$dir/latency");
    my @files = glob "$dir/latency.*";
    my @lines = map { split /\n/, PgHaCluster::read_file($_) } @files;
    my @us = sorted(map { my @field = split; $field[2] - $field[6] } @lines);
    unlink @files;
    push @{ $path->{p50} }, median(@us);
    push @{ $path->{p99} }, $us[ 0.99 * $#us ];
    return;
}

sub compare_proxies {
    my ($primary) = @_;
    my $direct = { name => 'direct', port => $cluster->node($primary)->{port} };
    pgbench($cluster, $direct->{port}, qw(-i -q -s 4));
    my $router = PgHaRouter->new($cluster);
    my @others = Proxies::start($cluster, $primary);
    my @paths = ($direct, { name => 'pg_ha_router', port => $router->port, pid => $router->pid }, @others);
    my @writers = @paths[ 0 .. 2 ];
    pgbench($cluster, $_->{port}, qw(-n -S -c 8 -t 500)) for @paths;    # warms the caches
    for my $round (1 .. $option{rounds}) {
        measure_latency($_) for in_turn($round, @paths);
        measure($_, 'full', '-S') for in_turn($round, @paths);
        measure($_, 'write', '-N') for in_turn($round, @writers);
    }
    Proxies::stop($cluster, @others);
    $router->stop;
    my $at_rate = 'at ' . thousands($option{rate}) . '/s';
    print header('path', "CPU µs per statement $at_rate", "median µs $at_rate", "p99 µs $at_rate",
        'CPU µs at full speed', 'reads/s', 'write transactions/s');
    for my $path (@paths) {
        my @cpu = map { $path->{pid} ? figure('%.1f', $path->{"$_ cpu"}) : '' } qw(fixed full);
        my @rest = map { $path->{$_} ? figure('%.0f', $path->{$_}) : '' } qw(p50 p99), 'full tps', 'write tps';
        print row($path->{name}, $cpu[0], @rest[ 0, 1 ], $cpu[1], @rest[ 2, 3 ]);
    }
    return;
}

# ---- memory -----------------------------------------------------------------------------------------

sub send_message {
    my ($socket, $type, $body) = @_;
    syswrite $socket, $type . pack('N', 4 + length $body) . $body or $cluster->give_up("a client cannot send: $!");
    return;
}

# Reads up to ReadyForQuery. A router without a key asks for the password, and does SCRAM with the server.
sub await_ready {
    my ($socket) = @_;
    my $type = '';
    while ($type ne 'Z') {
        read $socket, my $header, 5 or $cluster->give_up('the router has closed a connection');
        ($type, my $length) = unpack 'aN', $header;
        read $socket, my $body, $length - 4;
        $cluster->give_up('a client got an error: ' . $body =~ tr/\0/ /r) if $type eq 'E';
        send_message($socket, 'p', "$ScramUser::password\0") if $type eq 'R' && unpack('N', $body) == 3;
    }
    return;
}

sub query {
    my ($socket) = @_;
    send_message($socket, 'Q', "SET statement_timeout = '1min'; SELECT 1\0");
    return await_ready($socket);
}

sub log_in {
    my ($router) = @_;
    my $socket = IO::Socket::INET->new('127.0.0.1:' . $router->port) or $cluster->give_up("cannot connect: $@");
    send_message($socket, '', pack('N', 3 << 16) . "user\0app\0database\0postgres\0\0");
    await_ready($socket);
    query($socket);
    return $socket;
}

# A switchover takes the backends from each batch of clients, which makes room for the next batch.
sub measure_memory {
    my ($primary) = @_;
    my $router = PgHaRouter->new($cluster, options => [ '--max-connections', $option{idle} + 1 ]);
    my @clients = log_in($router);    # the first login touches the libraries' pages
    my $empty = resident_bytes($router->pid);
    my $report = sub {
        $router->wait_metric('pg_ha_router_clients{port="write"}', scalar @clients);
        my $bytes = resident_bytes($router->pid);
        print row(thousands($#clients), $_[0],
            map { sprintf '%.1f', $_ } $bytes / 1e6, ($bytes - $empty) / $#clients / 1e3);
    };
    print header('idle clients', 'backends', 'resident MB', 'kB per client');
    while ($#clients < $option{idle}) {
        push @clients, map { log_in($router) } 1 .. min($option{attached}, $option{idle} - $#clients);
        $report->('attached') if $#clients <= $option{attached};
        $cluster->switch_over($primary);
        $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
        $primary = $cluster->wait_whole;
    }
    $report->('detached');
    query($clients[ $_ * $#clients / 50 ]) for 0 .. 50;    # the sessions are still usable
    return;
}

$cluster->start_all(\&ScramUser::create);
compare_proxies($cluster->wait_whole);
measure_memory($cluster->wait_whole);
done_testing();
