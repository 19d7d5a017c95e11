# SPDX-License-Identifier: PostgreSQL
#
# What operators see of a pool and do with it: the console, the views, a reload, and an update under load.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCrowd;
use PgHaHttp;
use PgHaManual;
use PgHaPool qw(backends_of);
use PgHaPsql;
use PgHaWire qw(simple);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], http => 1, settings => "pg_ha.lease_duration = '10s'\n");
my $dir = $cluster->dir;
$cluster->start_first;
my $hba = $cluster->data('london') . '/pg_hba.conf';
PgHaCluster::write_file($hba, "host all agent all scram-sha-256\n" . PgHaCluster::read_file($hba));
my $admin = PgHaWire->new($cluster->node('london')->{port})->must(PgHaCrowd::setup(), 'CREATE ROLE app LOGIN',
    q{CREATE ROLE agent LOGIN PASSWORD 'secret' IN ROLE pg_monitor}, 'SELECT pg_reload_conf()');

my ($program, $file) = ("$dir/pg_ha_router", "$dir/router.conf");
sub install { return $cluster->must_run('install', "$cluster->{bindir}/pg_ha_router", $program); }
install();
PgHaCluster::write_file($file, '');
my $pool = PgHaPool->new($cluster, 1, program => [$program], options => [ '--config', $file ]);
my $served = '1; SELECT 1; ready I';

my %client = map { $_ => $pool->client(application_name => $_) } qw(listener holder waiter idle);
$client{listener}->must('LISTEN news');
$client{holder}->must('BEGIN');
$client{waiter}->put(simple('SELECT 1'));
$pool->wait_queued(1);

# -- SHOW, with the columns that monitoring agents read
my %columns = (
    POOLS => 'database user cl_active cl_waiting sv_active sv_idle sv_used sv_tested sv_login maxwait maxwait_us'
        . ' pool_mode',
    STATS => 'database total_xact_count total_query_count total_received total_sent total_xact_time total_query_time'
        . ' total_wait_time avg_xact_count avg_query_count avg_recv avg_sent avg_xact_time avg_query_time'
        . ' avg_wait_time',
    DATABASES => 'name host port database pool_size max_connections current_connections paused disabled',
    CLIENTS => 'type user database state addr port connect_time wait application_name id',
    SERVERS => 'type user database state addr port connect_time remote_pid',
    LISTS => 'list items', CONFIG => 'key value changeable', VERSION => 'version',
);
for my $what (sort keys %columns) {
    my ($row) = $pool->show($what);
    is(join(' ', grep { !exists $row->{$_} } split ' ', $columns{$what}), '', "SHOW $what has PgBouncer's columns");
}
sub of_app { return grep { $_->{user} eq 'app' } $pool->show($_[0]); }
my ($row) = of_app('POOLS');
is("@$row{qw(database cl_active cl_waiting sv_active sv_idle pool_mode)}", 'postgres 3 1 2 0 transaction',
    'SHOW POOLS counts clients and backends');
ok($row->{maxwait} + $row->{maxwait_us}, 'and has the longest wait');
my %listed = map { $_->{application_name} => $_ } of_app('CLIENTS');
is($listed{waiter}{state}, 'waiting', 'SHOW CLIENTS names the client that waits');
is_deeply([ sort { $a <=> $b } map { $_->{remote_pid} } of_app('SERVERS') ], [ backends_of($cluster, 'london', 'app') ],
    'SHOW SERVERS has the process IDs');

# -- the metrics, the views, and the document of the status page
$pool->wait_metric('pg_ha_router_pool_waiting_clients{database="postgres",role="app"}', 1);
$cluster->poll('london', q{SELECT datname, pool_size, clients, waiting_clients, active_backends, idle_backends,
    kept_backends, longest_wait > '0' FROM ha_pools WHERE usename = 'app'}, 'postgres|1|4|1|1|0|1|t',
    'ha_pools has the client that waits');
is($admin->value('SELECT application_name, client_id, kept, reason_code FROM ha_pooled_backends ORDER BY 1'),
    "holder|$listed{holder}{id}|f|NULL; listener|$listed{listener}{id}|t|listen",
    'ha_pooled_backends has who keeps a backend, and why');
is($admin->query("SET LOCAL ROLE app; TABLE $_"), 'SET; ERROR 42501; ready I', "an ordinary role cannot read $_")
    for qw(ha_pools ha_pooled_backends);
my $document;
$cluster->until_true(60, '/pg_ha has the client that waits', sub {
    $document = PgHaHttp::document($cluster, 'london', '/pg_ha');
    return grep { $_->{waiting_clients} == 1 && $_->{longest_wait_ms} > 0 } @{ $document->{pools} };
});
is(join('|', map { @$_{qw(pid client_id reason_code)} } @{ $document->{kept_backends} }),
    $admin->value('SELECT pid, client_id, reason_code FROM ha_pooled_backends WHERE kept'), 'and the kept backend');

sub printed_sql { my ($page, $heading) = @_; return map { $_->{text} } PgHaManual::commands_of($page, $heading); }
my ($queues, $activity) = printed_sql('docs/troubleshooting.md', 'Clients wait for the pool');
like($admin->value($queues), qr/^[^;]+\|postgres\|app\|1\|1\|[^;]+\z/, "the manual's query finds the queue");
like($admin->value($activity), qr/^\d+\|holder\|idle in transaction\|.*\|listener\|idle\|.*notifications/,
    'and the next one finds its cause');

# -- who may use the console
sub console_of { return PgHaWire->new($pool->port, database => 'pgbouncer', @_); }
is(console_of(user => 'app')->login, 'FATAL 42501; closed', 'an ordinary role cannot use the console');
is(console_of(user => 'agent', password => 'wrong')->login, 'FATAL 28P01; closed', 'nor can a wrong password');
my $agent = console_of(user => 'agent', password => 'secret');
like($agent->query('show pools;'), qr/\|app\|.*SHOW; ready I\z/, 'pg_monitor may use SHOW');
is($agent->query($_), 'ERROR 42501; ready I', "but not $_")
    for qw(PAUSE RESUME RECONNECT), "KILL_CLIENT $listed{idle}{id}";
like($pool->console->query($_), qr/^ERROR \w+; ready I\z/, "the console refuses $_")
    for 'SELECT * FROM crowd', 'SHOW NOTHING', 'KILL_CLIENT', 'KILL_CLIENT 99999';

# -- commands
$pool->console->must("KILL_CLIENT $listed{$_}{id}") for qw(idle listener);
is($client{$_}->answer, 'FATAL 57P01; closed', "KILL_CLIENT ends the $_ client") for qw(idle listener);

my $pausing = console_of()->put(simple('PAUSE'));
$cluster->until_true(60, 'the pause has begun', sub { grep { $_->{paused} } $pool->show('DATABASES') });
ok(!$pausing->has_input(0.3), 'PAUSE waits for an open transaction');
$client{holder}->must('SELECT 1', 'COMMIT');
is($pausing->answer, 'PAUSE; ready I', 'and then returns');
ok(!$client{waiter}->has_input(0.3), 'clients wait meanwhile');
$pool->console->must('RESUME');
is($client{waiter}->answer, $served, 'until RESUME');
my ($totals) = grep { $_->{database} eq 'postgres' } $pool->show('STATS');
cmp_ok($totals->{total_wait_time}, '>', 600_000, 'SHOW STATS counts the wait, in microseconds');
is("@$totals{qw(total_xact_count total_query_count)}", '3 5', 'and the transactions and queries');

$client{holder}->must('SET app.tenant = 7', 'BEGIN');
my $backends = join ',', backends_of($cluster, 'london', 'app');
$pool->console->must('RECONNECT');
is($client{holder}->must('COMMIT')->value('SHOW app.tenant'), 7, 'RECONNECT keeps transactions and sessions');
$cluster->poll('london', "SELECT count(*) FROM pg_stat_activity WHERE pid IN ($backends)", 0, 'and replaces backends');

# -- a reload, and an update
$client{holder}->must('BEGIN');
$client{waiter}->put(simple('SELECT 1'));
$pool->wait_queued(1);
PgHaCluster::write_file($file, "pool = */app=3\n");
kill 'HUP', $pool->pid;
is($client{waiter}->answer, $served, 'a reload enlarges the pool for a client that waits');
%client = ();
undef $_ for $agent, $pausing, $pool->{console};

my $crowd = PgHaCrowd->new($cluster, $pool->clients(50));
$crowd->serve_each_client;
install();
kill 'HUP', $pool->pid;
$crowd->run_until('the old program has exited',
    sub { $pool->log_text =~ /continues as process (\d+)/ && !PgHaCluster::is_running("$1") });
$crowd->serve_each_client;
$crowd->verify('london');
$cluster->poll('london', q{SELECT count(*) <= 3 FROM pg_stat_activity WHERE usename = 'app'}, 't',
    'after an update, the clients share backends again');

# -- the manual's example. On a busy machine, the second login can time out and get a backend of its own.
my @example = printed_sql('docs/pooling.md', 'Example');
my $output;
$cluster->until_true(60, 'two clients share one backend', sub {
    my @terminals = map { PgHaPsql->new($cluster, $pool->port, 'app') } 1, 2;
    $output = join '', map { $terminals[ $_ % 2 ]->type($example[$_]) } 0 .. $#example;
    $_->leave for @terminals;
    return $output =~ /^ +(\d+) \|.*^ +\1 \|.*^ +\1 \|/ms;
});
manual_shows('docs/pooling.md', qr/$_/, $output) for qw(first_client second_client first_again);

my $pinned = $pool->client(application_name => 'report')->must('CREATE TEMP TABLE scratch ()');
like($admin->value(printed_sql('docs/troubleshooting.md', 'Sessions end in a switchover')),
    qr/^\d+\|app\|report\|temporary_objects\|[^;]+\z/, "the manual's query finds the session that cannot move");
is($pool->stop, 0, 'SIGTERM ends the router');

done_testing();
