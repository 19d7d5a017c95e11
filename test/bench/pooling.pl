# SPDX-License-Identifier: PostgreSQL
#
# The router's transaction pooling beside PgBouncer's, in alternating rounds on one cluster. Started by
# scripts/bench pool, with the parts as arguments. Prints Markdown tables. A ratio is the median of the rounds' ratios.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use Alternation;
use Bench qw(conninfo cpu_us header in_turn median_interval options pgbench);
use Figures qw(median row thousands);
use List::Util qw(min shuffle);
use PgHaCluster;
use PgHaPool qw(enable_tls key_options);
use PgHaWire qw(parse run_prepared sync);
use POSIX qw(ceil);
use Proxies;
use Test::More;
use Time::HiRes qw(time);

my %option = options(rounds => 7);
my ($pool_size, $max_clients) = (20, 1100);

# A load that writes leaves dead rows, and more of them on servers that have more paths.
sub fill_tables {
    my ($servers) = @_;
    my $primary = $servers->find_primary;
    pgbench($servers, $servers->node($primary)->{port}, qw(-i -q -s 4 -F 80));
    $servers->sql($primary, 'CHECKPOINT');
    return $servers->poll($primary,
        'SELECT bool_and(replay_lsn >= pg_current_wal_flush_lsn()) FROM pg_stat_replication',
        't', 'the standbys have the tables');
}

sub start_cluster {
    my $cluster = PgHaCluster->new(limit => 7200, more_ports => 3, segment_mb => 16, settings => <<'END');
shared_buffers = 256MB
max_connections = 150
max_wal_size = 8GB
checkpoint_timeout = 1h
autovacuum = off
pg_ha.lease_duration = '10s'
END
    enable_tls($cluster);
    $cluster->start_all;
    my $primary = $cluster->wait_whole;
    fill_tables($cluster);
    $cluster->sql($primary, 'CREATE ROLE trusted LOGIN; GRANT pg_read_all_data, pg_write_all_data TO trusted');
    return ($cluster, $primary);
}

my ($cluster, $primary) = start_cluster();

# An earlier release has servers of its own, because a part of the pool's work is the extension's.
my ($earlier_cluster) = map { local $ENV{PG_HA_BINDIR} = $_; start_cluster() } $ENV{PG_HA_EARLIER_BINDIR} // ();

sub router_of {
    my ($servers, $size, @key) = @_;
    my $router = PgHaPool->new($servers, $size, options => [ '--max-connections', $max_clients,
        '--threads', $option{threads}, @key ? @key : qw(--sslmode disable) ]);
    return { name => @key ? 'router with a key' : 'router', port => $router->port, pid => $router->pid };
}
sub router { my (@arguments) = @_; return router_of($cluster, @arguments); }

sub earlier_router {
    local $ENV{PG_HA_BINDIR} = $ENV{PG_HA_EARLIER_BINDIR} // return;
    return { %{ router_of($earlier_cluster, $pool_size) }, name => 'earlier release', base_of => 'router' };
}

sub pgbouncer {
    my ($size, $index, @settings) = @_;
    return Proxies::start_pooling_pgbouncer($cluster, $primary, $cluster->{more_ports}[ $index // 0 ],
        join "\n", "default_pool_size = $size", "max_client_conn = $max_clients", @settings);
}

sub medians { my ($format, @series) = @_; return map { thousands(sprintf $format, median(@$_)) } @series; }

sub ratio {
    my ($values, $bases) = @_;
    return median_interval('%.2f', [ map { $values->[$_] / $bases->[$_] } 0 .. $#$bases ]);
}

# ---- throughput and connections ---------------------------------------------------------------------

# The second is a control, whose ratios should be 1.
sub two_pgbouncers {
    return (pgbouncer($pool_size, 0), { %{ pgbouncer($pool_size, 1) }, name => 'PgBouncer, control' });
}

sub command_of {
    my ($load, $path, $log) = @_;
    return ("$cluster->{bindir}/pgbench", qw(-n -j 2 -T 3600 -l), "--log-prefix=$log", "--client=$load->{clients}",
        split(' ', $load->{arguments}), conninfo($path->{port}) . ' user=trusted');
}

# The first path is the base of the ratios. A path with `base_of` is a further base for the path with that name.
sub compare {
    my ($unit, $paths, @loads) = @_;
    my @paths = @$paths;
    print header('load', 'clients', 'path', "$unit/s", 'ratio (95 % interval)', 'CPU µs of all processes',
        'ratio (95 % interval)', "of the pooler", 'p99 ms');
    for my $load (@loads) {
        # With many clients, a slice must be longer than the wait for a backend.
        my $stretch = $load->{clients} > 100 ? 4 : 1;
        my @figures = Alternation::compare($cluster, paths => \@paths, seconds => 0.1 * $stretch,
            rounds => ceil(12 * $option{rounds} / $stretch), command => sub { command_of($load, @_) });
        for my $index (0 .. $#paths) {
            my $own = $figures[$index];
            print row("`$load->{arguments}`", thousands($load->{clients}), $paths[$index]{name},
                (map { (medians('%.0f', $own->{$_}), $index ? ratio($own->{$_}, $figures[0]{$_}) : '') }
                    qw(tps all_us)),
                medians('%.1f', $own->{pooler_us}, [ $own->{p99_ms} ]));
        }
        my %figures_of = map { $paths[$_]{name} => $figures[$_] } 0 .. $#paths;
        for my $path (grep { $_->{base_of} } @paths) {
            my ($own, $base) = @figures_of{ @$path{qw(base_of name)} };
            print row('', '', "$path->{base_of} to $path->{name}",
                (map { ('', ratio($own->{$_}, $base->{$_})) } qw(tps all_us)), '', '');
        }
        fill_tables($_) for $load->{arguments} =~ /-N/ ? ($cluster, $earlier_cluster // ()) : ();
    }
    return Proxies::stop($cluster, @paths);
}

sub throughput {
    my ($clients, @arguments) = @_;
    return compare('transactions', [ two_pgbouncers(), router($pool_size), earlier_router() ],
        map { { arguments => $_, clients => $clients } } @arguments);
}

# A router with a key must use TLS to the servers.
sub connections {
    my $with_tls = { %{ pgbouncer($pool_size, 2, 'server_tls_sslmode = require') },
        name => 'PgBouncer with TLS to the server', base_of => 'router with a key' };
    return compare('connections',
        [ two_pgbouncers(), router($pool_size), router($pool_size, key_options($cluster)), $with_tls,
            earlier_router() ],
        { arguments => '-S -C', clients => 8 });
}

sub summary {
    throughput($_, '-S', '-S -M extended', '-N') for 8, 500;
    return connections();
}

# ---- prepared statements ----------------------------------------------------------------------------

sub log_in {
    my ($path, $count) = @_;
    return map { PgHaWire->new($path->{port}, user => 'trusted')->must('SELECT 1') } 1 .. $count;
}

# Returns a pool with one backend. Like those of Rails, its clients prepare their queries each in its own order, as a0,
# a1 and so on. A query is the text and a number.
sub prepare_queries {
    my ($text, $clients, $count, $are_different) = @_;
    my ($path, $first) = (router(1), 0);
    for my $client (log_in($path, $clients)) {
        my @queries = shuffle($first .. $first + $count - 1);
        $first += $count if $are_different;
        $client->request((map { parse("a$_", "$text$queries[$_]") } 0 .. $#queries), sync) eq 'ready I'
            or $cluster->give_up('a Parse has failed: ' . $client->error('M'));
        push @{ $path->{clients} }, $client;
        push @{ $path->{names} }, [ map { "a$_" } sort { $queries[$a] <=> $queries[$b] } 0 .. $#queries ];
    }
    return $path;
}

# The clients take turns. Each executes a random one of the first so many queries that the load has `used`.
sub execute_next {
    my ($load) = @_;
    my $clients = $load->{path}{clients};
    my $index = $load->{path}{turns}++ % @$clients;
    my $answer = $clients->[$index]->request(run_prepared($load->{path}{names}[$index][ rand $load->{used} ], 1), sync);
    return $answer =~ /^1\b.*; SELECT 1; ready I\z/ || $cluster->give_up("a query has failed: $answer");
}

# Adds the CPU time for an execution to the load's list `cpu`.
sub measure_executions {
    my ($load) = @_;
    my $sample = sub { return cpu_us($load->{path}{backend}) + cpu_us($load->{path}{pid}) };
    my ($count, $before) = (0, $sample->());
    for (my $end = time + $option{seconds}; time < $end; $count++) { execute_next($load); }
    push @{ $load->{cpu} }, ($sample->() - $before) / $count;
    return;
}

# PostgreSQL plans the first five executions of a statement for their values. The limit is CPU time, so that a busy
# machine does not shorten the warm-up.
sub warm_up {
    my ($load) = @_;
    my $path = $load->{path};
    $path->{backend} //= $path->{clients}[0]->value('SELECT pg_backend_pid()');
    my $end_us = cpu_us($path->{backend}) + 6e6;
    for my $count (1 .. min(12_000, 12 * $load->{used} * @{ $path->{clients} })) {
        execute_next($load);
        last if $count % 100 == 0 && cpu_us($path->{backend}) > $end_us;
    }
    return;
}

# Returns a query for one row, which names each of 40 columns as an ORM does.
sub wide_query {
    my @columns = ('id', map { "field_$_" } 11 .. 49);
    $cluster->sql($primary, 'DROP TABLE IF EXISTS orders; CREATE TABLE orders AS SELECT '
        . join(', ', map { "n AS $_" } @columns)
        . ' FROM generate_series(1, 10000) n; ALTER TABLE orders ADD PRIMARY KEY (id); ANALYZE orders');
    return 'SELECT ' . join(', ', map { qq{"orders"."$_"} } @columns) . ' FROM "orders" WHERE "id" = $1';
}

# The texts of the last pool exceed the 32 MB that a backend stores. Loads do not share a pool, because one would evict
# the plans of another.
sub orm {
    my $text = wide_query() . ' AND field_11 > -';
    my @loads;
    for ([ 10, 10, 0, 10 ], [ 10, 1000, 0, 10 ], [ 10, 1000, 0, 1000 ], [ 10, 1000, 1, 10 ], [ 10, 1000, 1, 1000 ],
        [ 45, 1000, 1, 10 ]) {
        my ($clients, $count, $are_different, $used) = @$_;
        push @loads, { path => prepare_queries($text, $clients, $count, $are_different), used => $used };
        $loads[-1]{labels} = [ $clients, thousands($count) . ($are_different ? ' different' : ' equal'),
            sprintf('%.2f', length($text) * $count * ($are_different ? $clients : 1) / 2**20), thousands($used) ];
    }
    warm_up($_) for @loads;
    measure_executions($_) for map { in_turn($_, @loads) } 1 .. $option{rounds};
    print header('clients', 'statements of each', 'MB of texts', 'in use by each',
        'backend and router CPU µs per execution', 'ratio (95 % interval)');
    print row(@{ $_->{labels} }, medians('%.1f', $_->{cpu}), $_ == $loads[0] ? '' : ratio($_->{cpu}, $loads[0]{cpu}))
        for @loads;
    return Proxies::stop($cluster, grep { delete $_->{clients} } map { $_->{path} } @loads);
}

my %part = (summary => \&summary, orm => \&orm);
print "\n", $cluster->must_run(qw(pgbouncer --version)) =~ /^(.*)/, ", $pool_size backends, $option{rounds} rounds\n";
$part{$_}->() for @ARGV;
done_testing();
