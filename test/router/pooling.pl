# SPDX-License-Identifier: PostgreSQL
#
# The router's transaction pooling beside PgBouncer's, in alternating rounds on one cluster. Started by
# scripts/bench pool, with the parts as arguments. Prints Markdown tables. A ratio is the median of the rounds' ratios.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../t/lib", "$FindBin::Bin/..", $FindBin::Bin;
use Bench qw(conninfo cpu_us header in_turn median_interval options pgbench resident_bytes);
use Figures qw(median row sorted thousands);
use List::Util qw(shuffle);
use PgHaCluster;
use PgHaPool qw(backends_of enable_tls key_options segments_to);
use PgHaWire qw(parse run_prepared simple sync);
use Proxies;
use ScramUser;
use Test::More;
use Time::HiRes qw(sleep time);

my %option = options(rounds => 7);
my $pool_size = 20;
my $cluster = PgHaCluster->new(limit => 7200, more_ports => 2, segment_mb => 16, settings => <<'END');
shared_buffers = 256MB
max_connections = 150
max_wal_size = 8GB
checkpoint_timeout = 1h
autovacuum = off
pg_ha.lease_duration = '10s'
END
my $dir = $cluster->dir;
enable_tls($cluster);
$cluster->start_all(\&ScramUser::create);
my $primary = $cluster->wait_whole;
pgbench($cluster, $cluster->node($primary)->{port}, qw(-i -q -s 4 -F 80));
$cluster->sql($primary, 'CREATE ROLE trusted LOGIN; GRANT pg_read_all_data, pg_write_all_data TO trusted, app');
local $ENV{PGPASSWORD} = $ScramUser::password;

sub router {
    my ($size, @key) = @_;
    my $router = PgHaPool->new($cluster, $size, options => [ '--max-connections', $option{idle} + 100,
        '--threads', $option{threads}, @key ? @key : qw(--sslmode disable) ]);
    return { name => @key ? 'router with a key' : 'router', port => $router->port, pid => $router->pid };
}

sub pgbouncer {
    my ($size, $index) = @_;
    return Proxies::start_pooling_pgbouncer($cluster, $primary, $cluster->{more_ports}[ $index // 0 ],
        "default_pool_size = $size\nmax_client_conn = " . ($option{idle} + 100));
}

sub medians { my ($format, @series) = @_; return map { thousands(sprintf $format, median(@$_)) } @series; }

sub ratio {
    my ($values, $bases) = @_;
    return median_interval('%.2f', [ map { $values->[$_] / $bases->[$_] } 0 .. $#$bases ]);
}

# ---- throughput and connections ---------------------------------------------------------------------

# Counts only a window in which all clients are connected and running. The log has each transaction's latency and end.
sub measure {
    my ($path, $load, $figures) = @_;
    unlink glob("$dir/latency.*"), "$dir/pgbench.log";
    my $pid = $cluster->start_program('pgbench', "$cluster->{bindir}/pgbench", qw(-n -j 2 -T 600 -l),
        "--log-prefix=$dir/latency", "--client=$load->{clients}", split(' ', $load->{arguments}),
        conninfo($path->{port}) . " user=$load->{user}");
    $cluster->until_true(120, 'pgbench runs',
        sub { !PgHaCluster::is_running($pid) || 2 == grep { -s } glob "$dir/latency.*" });
    sleep 0.2;
    my $sample = sub { return (cpu_us($cluster->postmaster($primary)), cpu_us($path->{pid}), time) };
    my @before = $sample->();
    sleep $option{seconds};
    my @after = $sample->();
    kill 'ALRM', $pid;    # ends -T
    $cluster->until_true(120, 'pgbench ends', sub { !PgHaCluster::is_running($pid) });
    my $report = PgHaCluster::read_file("$dir/pgbench.log");
    my @us = sorted(map {
        my @field = split;
        my $end = $field[4] + $field[5] / 1e6;
        $end >= $before[2] && $end < $after[2] ? $field[2] : ();
    } map { split /\n/, PgHaCluster::read_file($_) } glob "$dir/latency.*");
    $cluster->give_up("pgbench through $path->{name}: $report") if !@us || $report =~ /error/;
    my ($server, $cpu, $seconds) = map { $after[$_] - $before[$_] } 0 .. 2;
    my $statements = @us * ($load->{arguments} eq '-N' ? 5 : 1);
    push @{ $figures->{tps} }, @us / $seconds;
    push @{ $figures->{cpu} }, $cpu / $statements;
    push @{ $figures->{server} }, $server / $statements;
    push @{ $figures->{p99} }, $us[ 0.99 * $#us ] / 1000;
    return;
}

# The first path is the base of the ratios.
sub compare {
    my ($unit, $paths, @loads) = @_;
    print header('load', 'clients', 'path', "$unit/s", 'ratio (95 % interval)', 'pooler CPU µs per statement',
        'primary CPU µs per statement', 'p99 ms');
    for my $load (@loads) {
        my %figures;
        measure($_, $load, {}) for $load->{warms_up} ? @$paths : ();
        measure($_, $load, $figures{$_} //= {}) for map { in_turn($_, @$paths) } 1 .. $option{rounds};
        for my $path (@$paths) {
            my ($own, $base) = @figures{ $path, $paths->[0] };
            print row($load->{name}, thousands($load->{clients}), $path->{name}, medians('%.0f', $own->{tps}),
                $own == $base ? '' : ratio($own->{tps}, $base->{tps}), medians('%.1f', @$own{qw(cpu server p99)}));
        }
    }
    return Proxies::stop($cluster, @$paths);
}

sub throughput {
    my ($clients) = @_;
    return compare('transactions', [ pgbouncer($pool_size), router($pool_size) ],
        map { { name => "`$_`", arguments => $_, clients => $clients, user => 'trusted', warms_up => $_ eq '-S' } }
            '-S', '-S -M prepared', '-N');
}

sub connections {
    my %user = (trust => 'trusted', SCRAM => 'app');
    my @paths = (pgbouncer($pool_size), router($pool_size), router($pool_size, key_options($cluster)));
    return compare('connections', \@paths,
        map { { name => "`-S -C`, $_", arguments => '-S -C', clients => 8, user => $user{$_} } } qw(trust SCRAM));
}

# ---- round trips ------------------------------------------------------------------------------------

sub log_in {
    my ($path, $count) = @_;
    return map { PgHaWire->new($path->{port}, user => 'trusted')->must('SELECT 1') } 1 .. $count;
}

sub ask {
    my ($request, @clients) = @_;
    $_->put($request) for @clients;
    $_->answer eq '1; SELECT 1; ready I' or $cluster->give_up('a query has failed: ' . $_->error('M')) for @clients;
    return;
}

# A further round trip would need a further segment to the backend.
sub round_trips {
    print header('segments to one backend, per transaction', 'one client', 'two clients in turn',
        'with a prepared statement', 'and with different time zones');
    for my $start (\&pgbouncer, \&router) {
        $cluster->until_true(60, 'earlier backends have exited', sub { !backends_of($cluster, $primary, 'trusted') });
        my $path = $start->(1);
        my @clients = log_in($path, 2);
        my $count = sub {
            my ($request, @turns) = @_;
            ask($request, $_) for @turns;
            my @backends = backends_of($cluster, $primary, 'trusted');
            my $before = segments_to($cluster, @backends);
            ask($request, $_) for (@turns) x 200;
            return sprintf '%.2f', (segments_to($cluster, @backends) - $before) / 200 / @turns;
        };
        my @counts = map { $count->(simple('SELECT 1'), @clients[ 0 .. $_ ]) } 0, 1;
        $_->request(parse('one', 'SELECT 1') . sync) for @clients;
        push @counts, $count->(run_prepared('one') . sync, @clients);
        $clients[0]->must(q{SET TimeZone = 'Asia/Tokyo'});
        print row($path->{name}, @counts, $count->(run_prepared('one') . sync, @clients));
        @clients = ();
        Proxies::stop($cluster, $path);
    }
    return;
}

# ---- many clients -----------------------------------------------------------------------------------

# All clients take turns, ten at a time, so the concurrency does not depend on their number.
sub cpu_per_statement {
    my ($path) = @_;
    my ($before, $end, $count) = (cpu_us($path->{pid}), time + $option{seconds} / 2, 0);
    for (; time < $end; $count += 10) {
        push @{ $path->{clients} }, my @turn = splice @{ $path->{clients} }, 0, 10;
        ask(simple('SELECT 1'), @turn);
    }
    return (cpu_us($path->{pid}) - $before) / $count;
}

# Each pooler runs twice, with few and with many clients.
sub scale {
    my @few = (pgbouncer($pool_size, 0), router($pool_size));
    my @many = (pgbouncer($pool_size, 1), router($pool_size));
    for my $path (@few, @many) {
        $path->{clients} = [ log_in($path, 100) ];
        cpu_per_statement($path);
        $path->{bytes} = resident_bytes($path->{pid});
    }
    push @{ $_->{clients} }, log_in($_, $option{idle} - 100) for @many;
    push @{ $_->{cpu} }, cpu_per_statement($_) for map { in_turn($_, @few, @many) } 1 .. $option{rounds};
    print header('path', 'kB per idle client', 'CPU µs per statement with 100 clients',
        'with ' . thousands($option{idle}), 'ratio (95 % interval)');
    for my $index (0, 1) {
        my ($few, $many) = ($few[$index], $many[$index]);
        print row($many->{name},
            sprintf('%.1f', (resident_bytes($many->{pid}) - $many->{bytes}) / ($option{idle} - 100) / 1e3),
            medians('%.1f', $few->{cpu}, $many->{cpu}), ratio($many->{cpu}, $few->{cpu}));
    }
    delete $_->{clients} for @few, @many;
    return Proxies::stop($cluster, @few, @many);
}

# ---- prepared statements ----------------------------------------------------------------------------

# Like those of Rails, all clients prepare the same queries, each in its own order, as a0, a1 and so on.
sub prepare_queries {
    my ($path, $count) = @_;
    for my $client (log_in($path, 10)) {
        my @queries = shuffle(0 .. $count - 1);
        $client->request((map { parse("a$_", "SELECT 1 FROM pgbench_branches WHERE bid = 1 AND bid > -$queries[$_]") }
            0 .. $#queries), sync) eq 'ready I' or $cluster->give_up('a Parse has failed: ' . $client->error('M'));
        push @{ $path->{clients} }, $client;
        push @{ $path->{names} }, [ map { "a$_" } sort { $queries[$a] <=> $queries[$b] } 0 .. $#queries ];
    }
    return;
}

# The clients take turns, each with a random one of the first so many queries.
sub execute_queries {
    my ($path, $used, $figures) = @_;
    my $sample = sub { return map { cpu_us($_) } $path->{backend}, $path->{pid} };
    my ($end, $count, @before) = (time + $option{seconds}, 0, $sample->());
    for (; time < $end; $count++) {
        ask(run_prepared($path->{names}[ $count % 10 ][ rand $used ]) . sync, $path->{clients}[ $count % 10 ]);
    }
    my @after = $sample->();
    push @{ $figures->{backend} }, ($after[0] - $before[0]) / $count;
    push @{ $figures->{router} }, ($after[1] - $before[1]) / $count;
    return;
}

sub statements {
    my %paths;
    for my $count (10, 100, 1000) {
        my $path = $paths{$count} = router(1);
        prepare_queries($path, $count);
        $path->{backend} = $path->{clients}[0]->value('SELECT pg_backend_pid()');
    }
    my @loads = map { { prepared => $_->[0], used => $_->[1] } } [ 10, 10 ], [ 100, 10 ], [ 1000, 10 ], [ 1000, 1000 ];
    execute_queries($paths{ $_->{prepared} }, $_->{used}, {}) for @loads;
    execute_queries($paths{ $_->{prepared} }, $_->{used}, $_) for map { in_turn($_, @loads) } 1 .. $option{rounds};
    print header('statements of each client', 'in use', 'backend CPU µs per execution', 'ratio (95 % interval)',
        'router CPU µs per execution', 'ratio (95 % interval)');
    for my $load (@loads) {
        print row(thousands($load->{prepared}), thousands($load->{used}),
            map { (medians('%.1f', $load->{$_}), $load == $loads[0] ? '' : ratio($load->{$_}, $loads[0]{$_})) }
                qw(backend router));
    }
    delete $_->{clients} for values %paths;
    return Proxies::stop($cluster, values %paths);
}

my %part = (few => sub { throughput(8) }, many => sub { throughput(1000) }, connections => \&connections,
    trips => \&round_trips, scale => \&scale, statements => \&statements);
print "\n", $cluster->must_run(qw(pgbouncer --version)) =~ /^(.*)/, ", $pool_size backends, $option{rounds} rounds\n";
$part{$_}->() for @ARGV;
done_testing();
