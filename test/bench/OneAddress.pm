# SPDX-License-Identifier: PostgreSQL
#
# What an application sees at one pooled address. Each tool has two paths to its primary, with their own proxies and
# clients, and both go through the same fault. The proxies count as another host, so no fault hits them.
package OneAddress;

use strict;
use warnings;
use Bench qw(conninfo);
use Harness;
use List::Util qw(all sum0);
use PgHaCluster;
use PgHaHaproxy;
use Proxies;
use Time::HiRes qw(sleep);

my $pool_size = 20;
my $runs = 0;

# ---- paths: title, port, user, and the port at which a new connection chooses its server ----

sub router {
    my ($cluster, $port, $title, $user) = @_;
    Proxies::start_one($cluster, "router$port", $port, "$cluster->{bindir}/pg_ha_router", '--port', $port,
        '--hosts', $cluster->addresses, qw(--sslmode disable --pool-mode transaction --pool-size), $pool_size);
    return { title => $title, port => $port, user => $user, choosing_port => $port };
}

# PgBouncer comes first, so that clients can wait in its queue. By default it would pause 15 s after a failed login.
sub pgbouncer_and_haproxy {
    my ($cluster, $primary, $port, $title, $configuration) = @_;
    my $haproxy = $port + 10;
    my $file = $cluster->dir . "/haproxy$haproxy.cfg";
    PgHaCluster::write_file($file, $configuration =~ s/\*:5000/127.0.0.1:$haproxy/r);
    Proxies::start_one($cluster, "haproxy$haproxy", $haproxy, $PgHaHaproxy::program, qw(-db -f), $file);
    my $path = { title => $title, port => $port, user => 'plain', choosing_port => $haproxy };
    wait_for_route($cluster, $primary, $path);
    Proxies::start_pooling_pgbouncer($cluster, $primary, $port,
        "default_pool_size = $pool_size\nserver_login_retry = 0.1\nserver_connect_timeout = 2", $haproxy);
    return $path;
}

# HAProxy uses all servers in turn that it has not marked down.
sub wait_for_route {
    my ($cluster, $primary, $path) = @_;
    my $port = $cluster->node($primary)->{port};
    return $cluster->until_true(60, "$path->{title} leads only to $primary", sub {
        all { ($cluster->try_sql($path->{choosing_port}, 'SHOW port') // 0) == $port } $cluster->names;
    });
}

sub start_paths {
    my ($cluster, $primary) = @_;
    my $port = $cluster->{port} + 4;
    $cluster->sql($primary, "CREATE ROLE $_ LOGIN IN ROLE pg_read_all_data, pg_write_all_data") for qw(plain replayed);
    if ($cluster->isa('PgHa')) {
        $cluster->sql($primary, 'ALTER ROLE replayed SET pg_ha.replay_transactions = on');
        return router($cluster, $port, 'pg_ha', 'plain'), router($cluster, $port + 1, 'pg_ha, replay on', 'replayed');
    }
    my $documented = PgHaHaproxy::documented($cluster) =~ s/^listen replicas.*//msr;
    my $fast = $documented =~ s/inter 3s fall 3 rise 2/inter 300ms fall 2 rise 1/r =~ s/check 5s/check 1s/r;
    return pgbouncer_and_haproxy($cluster, $primary, $port, 'Patroni', $documented),
        pgbouncer_and_haproxy($cluster, $primary, $port + 1, 'Patroni, fast checks', $fast);
}

sub paths { my ($cluster, $primary) = @_; return @{ $cluster->{paths} //= [ start_paths($cluster, $primary) ] }; }

# ---- throughput ----

sub pgbench {
    my ($cluster, $path, @arguments) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(120, "$cluster->{bindir}/pgbench", @arguments,
        conninfo($path->{port}) . " user=$path->{user}");
    die "pgbench through $path->{title}: $err" if $status != 0;
    return $out =~ /^tps = ([\d.]+)/m ? 0 + $1 : undef;
}

sub throughput {
    my ($cluster) = @_;
    my $primary = $cluster->wait_ready;
    my @paths = paths($cluster, $primary);
    my $direct = { title => 'a direct connection', port => $cluster->node($primary)->{port}, user => 'plain' };
    my @clients = qw(-n -c 8 -j 2);
    my %tps;
    pgbench($cluster, { %$direct, user => 'postgres' }, qw(-i -q -F 80));
    pgbench($cluster, $_, @clients, qw(-N -t 50)) for @paths;    # fills the pools
    for my $load (qw(-S -N)) {
        push @{ $tps{$_}{$load} }, pgbench($cluster, $_, @clients, $load, qw(-T 1))
            for $direct, @paths, reverse(@paths), $direct;
    }
    $cluster->sql($primary, 'CHECKPOINT');
    return { paths => [ map { { title => $_->{title}, tps => $tps{$_}, direct_tps => $tps{$direct} } } @paths ] };
}

# ---- faults ----

sub start_application {
    my ($cluster, $path) = @_;
    my $name = 'application-' . ++$runs;
    my $file = $cluster->dir . "/$name";
    my $pid = $cluster->start_program($name, '/usr/bin/python3', "$ENV{PG_HA_TREE}/test/bench/application.py",
        conninfo($path->{port}) . " user=$path->{user}", $file, $runs * 10_000_000);
    return { title => $path->{title}, pid => $pid, file => $file, acknowledged => [], failed => 0 };
}

sub wait_for_commits {
    my ($cluster, @runs) = @_;
    my $since = now();
    return $cluster->until_true(120, 'the clients of each path commit', sub {
        all { 50 <= grep { $_->[0] > $since } @{ acknowledged($_) } } @runs;
    });
}

# Takes a fault of one_address.pl. The clients run until the old primary is a standby and the proxies have noticed it.
sub one_fault {
    my ($cluster, $fault) = @_;
    my $old = $cluster->wait_ready;
    my $pid = $cluster->postmaster($old);
    my @paths = paths($cluster, $old);
    my @runs = map { start_application($cluster, $_) } @paths;
    wait_for_commits($cluster, @runs);
    sleep rand 3;    # at any moment between two health checks
    acknowledged($_) for @runs;
    die "a client had an error before the fault; see $cluster->{dir}\n" if sum0 map { $_->{failed} } @runs;
    my $begin = now();
    $fault->{do}->($cluster, $old, $pid);
    $cluster->until_true(60, "$old is down", sub { $fault->{down}->($cluster, $old, $pid) });
    wait_for_commits($cluster, @runs);
    if (my $again = $fault->{again}) { $cluster->$again($old); }
    my $new = $cluster->wait_ready;
    die "$old is still the primary; see $cluster->{dir}\n" if $new eq $old;
    wait_for_route($cluster, $new, $_) for @paths;
    wait_for_commits($cluster, @runs);
    my $end = now();
    my @results = map {
        my $found = verdict($cluster, $new, $_);
        my $failed = () = PgHaCluster::read_file($_->{file}) =~ / first .* U$/mg;
        +{ title => $_->{title}, %$found{qw(acknowledged lost)}, failed => $failed, errors => $found->{unknown},
            outage_ms => int(1000 * longest_gap($_, $begin, $end) + 0.5) };
    } @runs;
    return { paths => \@results };
}

sub text_of {
    my ($result) = @_;
    return join '; ', map {
        "$_->{title}: " . ($_->{tps} ? 'measured' : "$_->{outage_ms} ms, $_->{errors} errors, $_->{lost} rows lost")
    } @{ $result->{paths} };
}

1;
