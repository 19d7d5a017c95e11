# SPDX-License-Identifier: PostgreSQL
#
# The router's transaction pooling beside PgBouncer's, in alternating rounds on one cluster. Started by
# scripts/bench pool, with the parts as arguments. Prints Markdown tables. A ratio is the median of the rounds' ratios.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Alternation;
use Bench qw(conninfo cpu_us header in_turn median_interval options percent pgbench resident_bytes);
use Figures qw(median row thousands);
use List::Util qw(min shuffle);
use PgHaCluster;
use PgHaPool qw(backends_of enable_tls key_options segments_to);
use PgHaWire qw(extended parse run_prepared simple sync);
use POSIX qw(ceil);
use Proxies;
use ScramUser;
use Test::More;
use Time::HiRes qw(time);

my %option = options(rounds => 7);
my $pool_size = 20;
local $ENV{PGPASSWORD} = $ScramUser::password;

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
    $cluster->start_all(\&ScramUser::create);
    my $primary = $cluster->wait_whole;
    fill_tables($cluster);
    $cluster->sql($primary, 'CREATE ROLE trusted LOGIN; GRANT pg_read_all_data, pg_write_all_data TO trusted, app');
    return ($cluster, $primary);
}

my ($cluster, $primary) = start_cluster();

# An earlier release has servers of its own, because a part of the pool's work is the extension's.
my ($earlier_cluster) = map { local $ENV{PG_HA_BINDIR} = $_; start_cluster() } $ENV{PG_HA_EARLIER_BINDIR} // ();

sub router_of {
    my ($servers, $size, @key) = @_;
    my $router = PgHaPool->new($servers, $size, options => [ '--max-connections', $option{idle} + 100,
        '--threads', $option{threads}, @key ? @key : qw(--sslmode disable) ]);
    return { name => @key ? 'router with a key' : 'router', port => $router->port, pid => $router->pid,
        router => $router };
}
sub router { my (@arguments) = @_; return router_of($cluster, @arguments); }

sub earlier_router {
    local $ENV{PG_HA_BINDIR} = $ENV{PG_HA_EARLIER_BINDIR} // return;
    return { %{ router_of($earlier_cluster, $pool_size) }, name => 'earlier release', base_of => 'router' };
}

sub pgbouncer {
    my ($size, $index, @settings) = @_;
    return Proxies::start_pooling_pgbouncer($cluster, $primary, $cluster->{more_ports}[ $index // 0 ],
        join "\n", "default_pool_size = $size", 'max_client_conn = ' . ($option{idle} + 100), @settings);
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

# A load has the `arguments` of pgbench, or is a `program` of this directory with its `mode`.
sub command_of {
    my ($load, $path, $log) = @_;
    my $user = $path->{user} // $load->{user};
    return ("$cluster->{bindir}/pgbench", qw(-n -j 2 -T 3600 -l), "--log-prefix=$log", "--client=$load->{clients}",
        split(' ', $load->{arguments}), conninfo($path->{port}) . " user=$user") if $load->{arguments};
    return ($load->{program} =~ /\.js\z/ ? 'node' : '/usr/bin/python3', "$ENV{PG_HA_TREE}/test/router/$load->{program}",
        $path->{port}, $user, $load->{clients}, $log, $load->{mode} // ());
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
            print row($load->{name}, thousands($load->{clients}), $paths[$index]{name},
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
        fill_tables($_) for ($load->{arguments} // '') =~ /-N/ ? ($cluster, $earlier_cluster // ()) : ();
    }
    return Proxies::stop($cluster, @paths);
}

sub throughput {
    my ($clients, @arguments) = @_;
    return compare('transactions', [ two_pgbouncers(), router($pool_size), earlier_router() ],
        map { { name => "`$_`", arguments => $_, clients => $clients, user => 'trusted' } } @arguments);
}

sub drivers {
    my %program = ('node-postgres' => 'point_reads.js', psycopg => 'point_reads.py');
    my @loads = map { { name => $_, program => $program{$_}, user => 'trusted' } } sort keys %program;
    return compare('reads', [ two_pgbouncers(), router($pool_size) ],
        map { ({ %$_, clients => 8 }, { %$_, clients => 1000 }) } @loads);
}

sub without_reuse {
    $cluster->sql($primary,
        'CREATE ROLE planning LOGIN IN ROLE trusted; ALTER ROLE planning SET pg_ha.reuse_plans = off');
    my $script = $cluster->dir . '/range.sql';
    PgHaCluster::write_file($script,
        "\\set aid random(1, 400000)\nSELECT abalance FROM pgbench_accounts WHERE aid >= :aid ORDER BY aid LIMIT 1\n");
    my @loads = ({ name => 'a new text each time', program => 'point_reads.js', mode => 'new-texts' },
        { name => 'a range', arguments => "-M extended -f $script" });
    my @off = map { +{ %{ router($pool_size) }, name => $_, user => 'planning' } } 'reuse off', 'reuse off, control';
    return compare('reads', [ @off, { %{ router($pool_size) }, name => 'reuse on', user => 'trusted' } ],
        map { ({ %$_, clients => 8 }, { %$_, clients => 1000 }) } @loads);
}

# A router with a key must use TLS to the servers.
sub connections {
    my (@methods) = @_;
    my %user = (trust => 'trusted', SCRAM => 'app');
    my $with_tls = { %{ pgbouncer($pool_size, 2, 'server_tls_sslmode = require') },
        name => 'PgBouncer with TLS to the server', base_of => 'router with a key' };
    return compare('connections',
        [ two_pgbouncers(), router($pool_size), router($pool_size, key_options($cluster)), $with_tls,
            earlier_router() ],
        map { { name => "`-S -C`, $_", arguments => '-S -C', clients => 8, user => $user{$_} } } @methods);
}

sub summary {
    throughput($_, '-S', '-S -M extended', '-N') for 8, 500;
    return connections('trust');
}

# Any change of a catalog makes a backend read the memberships again.
sub memberships {
    $cluster->sql($primary, <<'END');
CREATE ROLE member LOGIN;
CREATE ROLE monitoring_member LOGIN IN ROLE pg_monitor;
DO $$BEGIN FOR i IN 1..4000 LOOP
    EXECUTE format('CREATE ROLE group%s ROLE member, monitoring_member', i); END LOOP; END$$
END
    my $path = router($pool_size);
    my $admin = PgHaWire->new($cluster->node($primary)->{port});
    my %role = (none => 'trusted', '4,000' => 'member', '4,000, and `pg_monitor`' => 'monitoring_member');
    print header('memberships', 'ms for a login and a query', 'after DDL');
    for my $name (sort keys %role) {
        my $times = sub {
            my ($statement) = @_;
            return [ map {
                $admin->must($statement);
                my $began = time;
                PgHaWire->new($path->{port}, user => $role{$name})->must('SELECT 1');
                1000 * (time - $began);
            } 1 .. 5 * $option{rounds} ];
        };
        print row($name, medians('%.1f', map { $times->($_) } 'SELECT', 'CREATE TABLE changed (); DROP TABLE changed'));
    }
    $admin->must(q{DO $$BEGIN FOR i IN 1..4000 LOOP
    EXECUTE format('DROP ROLE group%s', i); END LOOP; END$$});
    return Proxies::stop($cluster, $path);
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

# A load has a `path`, and a function that returns the `request` of the client with an index. In this one, each request
# is a random one of the client's first so many queries.
sub prepared_load {
    my ($path, $used, @values) = @_;
    return { path => $path, used => $used, prepared => scalar @{ $path->{names}[0] },
        request => sub { run_prepared($path->{names}[ $_[0] ][ rand $used ], @values) } };
}

# The clients take turns.
sub execute_next {
    my ($load) = @_;
    my $clients = $load->{path}{clients};
    my $index = $load->{path}{turns}++ % @$clients;
    my $answer = $clients->[$index]->request($load->{request}->($index), sync);
    return $answer =~ /^1\b.*; SELECT 1; ready I\z/ || $cluster->give_up("a query has failed: $answer");
}

# Adds the CPU time for an execution to the lists `backend`, `router` and `both` of the load.
sub measure_executions {
    my ($load) = @_;
    my $sample = sub { return map { cpu_us($_) } @{ $load->{path} }{qw(backend pid)} };
    my ($count, @before) = (0, $sample->());
    for (my $end = time + $option{seconds}; time < $end; $count++) { execute_next($load); }
    my ($backend, $router) = map { ($_ - shift @before) / $count } $sample->();
    push @{ $load->{backend} }, $backend;
    push @{ $load->{router} }, $router;
    push @{ $load->{both} }, $backend + $router;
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

sub measure_loads {
    my (@loads) = @_;
    warm_up($_) for @loads;
    measure_executions($_) for map { in_turn($_, @loads) } 1 .. $option{rounds};
    return;
}

sub stop_loads {
    my (@loads) = @_;
    return Proxies::stop($cluster, grep { delete $_->{clients} } map { $_->{path} } @loads);
}

sub cost {
    my ($load, $base, $key) = @_;
    return (medians('%.1f', $load->{$key}), $load == $base ? '' : ratio($load->{$key}, $base->{$key}));
}

sub statements {
    my @paths = map { prepare_queries('SELECT 1 FROM pgbench_branches WHERE bid = 1 AND bid > -', 10, $_) }
        10, 100, 1000;
    my @loads = ((map { prepared_load($_, 10) } @paths), prepared_load($paths[-1], 1000));
    measure_loads(@loads);
    print header('statements of each client', 'in use', 'backend CPU µs per execution', 'ratio (95 % interval)',
        'router CPU µs per execution', 'ratio (95 % interval)');
    for my $load (@loads) {
        print row(thousands($load->{prepared}), thousands($load->{used}),
            map { cost($load, $loads[0], $_) } qw(backend router));
    }
    return stop_loads(@loads);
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
        push @loads, prepared_load(prepare_queries($text, $clients, $count, $are_different), $used, 1);
        $loads[-1]{labels} = [ $clients, thousands($count) . ($are_different ? ' different' : ' equal'),
            sprintf('%.2f', length($text) * $count * ($are_different ? $clients : 1) / 2**20), thousands($used) ];
    }
    measure_loads(@loads);
    print header('clients', 'statements of each', 'MB of texts', 'in use by each',
        'backend and router CPU µs per execution', 'ratio (95 % interval)');
    print row(@{ $_->{labels} }, cost($_, $loads[0], 'both')) for @loads;
    return stop_loads(@loads);
}

# Ten clients of one backend run the same query. Their values of one setting differ, or none.
sub tenant_load {
    my ($text, $kind, $setting) = @_;
    my ($path, $value) = (router(1), 100_000);
    $path->{clients} = [ log_in($path, 10) ];
    for my $client (@{ $path->{clients} }) {
        $client->must('SET app.tenant = 1', $setting ? "SET $setting = " . $value++ : ());
        $client->request(parse('wide', $text), sync) if $kind eq 'named';
    }
    my $request = $kind eq 'named' ? run_prepared('wide', 1) : extended($text, 1);
    return { path => $path, used => 1, request => sub { $request }, name => $setting ? "`$setting`" : 'nothing' };
}

sub tenants {
    my $text = wide_query();
    print header('statement', 'clients differ in', 'plans reused', 'backend and router CPU µs per execution',
        'ratio (95 % interval)');
    for my $kind (qw(unnamed named)) {
        my @loads = map { tenant_load($text, $kind, $_) } '', qw(app.tenant statement_timeout application_name);
        measure_loads(@loads);
        for my $load (@loads) {
            my $hits = $load->{path}{router}->metric('pg_ha_router_plans_reused_total');
            print row($kind, $load->{name}, $kind eq 'named' ? '' : percent($hits, $load->{path}{turns}),
                cost($load, $loads[0], 'both'));
        }
        stop_loads(@loads);
    }
    return;
}

my @workloads = ('-S', '-S -M extended', '-S -M prepared', '-N', '-N -M extended');
my %part = (summary => \&summary, few => sub { throughput(8, @workloads) },
    many => sub { throughput(1000, @workloads) }, connections => sub { connections(qw(trust SCRAM)) },
    drivers => \&drivers, unreused => \&without_reuse, memberships => \&memberships, trips => \&round_trips,
    scale => \&scale, statements => \&statements, orm => \&orm, tenants => \&tenants);
print "\n", $cluster->must_run(qw(pgbouncer --version)) =~ /^(.*)/, ", $pool_size backends, $option{rounds} rounds\n";
$part{$_}->() for @ARGV;
done_testing();
