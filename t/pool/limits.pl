# SPDX-License-Identifier: PostgreSQL
#
# The sizes of pools, their queue and their timeouts, and two routers that together exceed max_connections.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool qw(backends_of);
use PgHaWire qw(simple startup_packet);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => "pg_ha.lease_duration = '10s'\nmax_connections = 15\n");
$cluster->start_first;
my $admin = PgHaWire->new($cluster->node('london')->{port})
    ->must((map { "CREATE ROLE $_ LOGIN" } qw(app batch legacy)), 'CREATE SEQUENCE turn; GRANT ALL ON turn TO PUBLIC');
my ($pool, $begun, $served) = (undef, 'BEGIN; ready T', '1; SELECT 1; ready I');

sub backends { return backends_of($cluster, 'london', $_[0] // 'app'); }

sub wait_for_backends {
    my ($count, $what) = @_;
    return $cluster->poll('london', q{SELECT count(*) FROM pg_stat_activity WHERE usename <> 'postgres'},
        $count, $what);
}

sub restart {
    my ($size, @options) = @_;
    $pool->stop if $pool;
    wait_for_backends(0, 'no backend outlives its router');
    $pool = PgHaPool->new($cluster, $size, options => \@options);
    return;
}

# Queues a request of each client, in their order.
sub enqueue {
    my ($sql, @clients) = @_;
    for my $index (0 .. $#clients) {
        $clients[$index]->put(simple($sql));
        $pool->wait_queued($index + 1);
    }
    return;
}

# -- sizes and the queue
restart(1, qw(--pool postgres/batch=3 --pool */legacy=session));
{
    my ($holder, @waiters) = $pool->clients(7);
    $holder->must('BEGIN');
    enqueue(q{SELECT nextval('turn')}, @waiters);
    my ($cancelled) = splice @waiters, 1, 2;
    $cancelled->cancel;
    is($cancelled->answer, 'ERROR 57014; ready I', 'a queued request can be cancelled');
    $pool->wait_queued(4);
    is($pool->client(user => 'batch')->query('SELECT 1'), $served, "one role's queue does not delay another role");
    $holder->must('COMMIT');
    is(join('', map { $_->answer =~ /^(\d+)/ } @waiters), '1234',
        'clients are served in order, without those that have cancelled or disconnected');

    my ($fourth, @three) = $pool->clients(4, user => 'batch');
    $_->must('BEGIN') for @three;
    enqueue('SELECT 1', $fourth);
    is(scalar backends('batch'), 3, '--pool sets the size for a database and role');
    pop @three;
    is($fourth->answer, $served, 'a client that disconnects makes room');
    my @sessions = map { $_->must('SELECT 1') } $pool->clients(3, user => 'legacy');
    is(scalar backends('legacy'), 3, '--pool also sets session mode');
    @three = ();
    like(join('', $pool->console->put(simple('PAUSE'))->next_message), qr/^N.*not paused: 3\0/s,
        'PAUSE warns of the clients in session mode');
}

restart(1, qw(--queue-timeout 1));
{
    my ($holder, $late, $other) = $pool->clients(3);
    $holder->must('BEGIN');
    is($late->query('SELECT 1'), 'FATAL 53300; closed', '--queue-timeout ends a session');
    like($late->error('H'), qr/--pool-size/, 'with a hint');
    $holder->must('COMMIT');

    $holder->must('SET idle_session_timeout = 500');
    is($holder->answer, 'FATAL 57P05; closed', 'idle_session_timeout ends a client without a backend');
    my $stuck = $pool->client->must('SET idle_in_transaction_session_timeout = 200', 'BEGIN');
    is($stuck->answer, 'FATAL 25P03; closed', 'idle_in_transaction_session_timeout frees a backend');
    is($other->query('SELECT 1'), $served, 'neither ends another client');
}

restart(1, qw(--reserve-pool-size 1));
{
    my @clients = $pool->clients(3);
    is($_->query('BEGIN'), $begun, 'the pool and its reserve serve a client each') for @clients[ 0, 1 ];
    enqueue('BEGIN', $clients[2]);
    is(scalar backends(), 2, 'and no more');
}

# -- how long backends live
restart(4, qw(--backend-idle-timeout 1 --min-pool-size 2));
{
    my @clients = map { $_->must('BEGIN') } $pool->clients(4);
    $_->must('COMMIT') for @clients;
    wait_for_backends(2, '--backend-idle-timeout closes backends');
    $admin->must('SELECT pg_sleep(2)');
    is(scalar backends(), 2, 'down to --min-pool-size');
}

restart(1, qw(--backend-lifetime 1));
{
    my $pinned = $pool->client(user => 'batch')->must('SELECT pg_advisory_lock(1)');
    my $client = $pool->client->must('SET app.tenant = 7');
    my %seen;
    $cluster->until_true(60, '--backend-lifetime replaces a busy backend',
        sub { $client->must('SELECT 1'); $seen{$_} = 1 for backends(); keys %seen > 2 });
    is($client->value('SHOW app.tenant'), 7, 'its client keeps its state');
    is($pinned->value('SELECT pg_advisory_unlock(1)'), 't', 'and a pinned session its lock');
}

# -- the limit of a role
restart(5, qw(--wait-timeout 2));
{
    $admin->must('ALTER ROLE batch CONNECTION LIMIT 1');
    my ($quiet, $holder) = ($pool->client, $pool->client(user => 'batch')->must('BEGIN'));
    my @before = backends();
    my $newcomer = PgHaWire->dial($pool->port)->put(startup_packet(user => 'batch'));
    $admin->must('SELECT pg_sleep(4)');
    $holder->must('COMMIT');
    is($newcomer->answer, 'ready I', "at a role's CONNECTION LIMIT, a login waits for the pool");
    is_deeply([backends], \@before, 'other roles keep their idle backends');
    my $second = PgHaPool->new($cluster, 5);
    $cluster->until_true(60, "that role's idle backend makes room for another router",
        sub { PgHaWire->new($second->port, user => 'batch')->login eq 'ready I' });
    $second->stop;
    $admin->must('ALTER ROLE batch CONNECTION LIMIT -1');
}

# -- the limit of a server
restart(5, qw(--max-backends 2));
{
    my ($other, @flood) = ($pool->client(user => 'batch'), $pool->clients(6));
    my @holders = splice @flood, 0, 2;
    is($_->query('BEGIN'), $begun, "at --max-backends, another pool's idle backend makes room") for @holders;
    enqueue('BEGIN', $other, @flood);
    wait_for_backends(2, 'the limit applies to all pools together');
    $holders[0]->must('COMMIT');
    is($other->answer, $begun, 'a role that floods the queue does not starve another');
}

restart(10);
{
    my $second = PgHaPool->new($cluster, 10);
    my @clients = map { $_->clients(10) } $pool, $second;
    $admin->must('SELECT pg_advisory_lock(2)');
    $_->put(simple('SELECT 1 FROM pg_advisory_xact_lock_shared(2)')) for @clients;
    $cluster->until_true(60, 'the server is full',
        sub { $cluster->log_text('london') =~ /slots are reserved|too many/ });
    $admin->must('SELECT pg_advisory_unlock(2)');
    is_deeply([ map { $_->answer } @clients ], [ ($served) x 20 ],
        'beyond max_connections, clients of two routers wait');
    $second->stop;
}

restart(15, qw(--max-backends 15));
{
    my ($holder, @flood) = ($pool->client(user => 'batch')->must('BEGIN'), $pool->clients(25));
    my $work = simple('SELECT pg_sleep(0.05)');
    $_->put($work) for @flood;
    my $serve_flood = sub { $_->has_input(0) && $_->answer && $_->put($work) for @flood; 1 };
    $cluster->until_true(60, 'one pool fills the server', sub { $serve_flood->() && backends() >= 9 });
    my $newcomer = PgHaWire->dial($pool->port)->put(startup_packet(user => 'batch'));
    $serve_flood->() until $newcomer->has_input(0.005);
    is($newcomer->answer, 'ready I', "on a full server, a busy pool makes room for another pool's login");
}

# -- a pause without a server
restart(1, qw(--wait-timeout 2));
{
    my $quiet = $pool->client;
    $pool->console->must('PAUSE');
    $cluster->stop('london');
    ok(!$quiet->put(simple('SELECT 1'))->has_input(4), 'a paused client waits beyond --wait-timeout without a server');
    $cluster->start('london');
    $cluster->until_true(60, 'the router has found the primary', sub { $pool->http_get('/health') =~ /^HTTP\S+ 200/ });
    $pool->console->must('RESUME');
    is($quiet->answer, $served, 'and continues after RESUME');
}

# -- another group has an idle backend from before a reload
restart(2, qw(--queue-timeout 30));
{
    my $earlier = $pool->client(options => '-c work_mem=7MB')->must('SELECT 1');
    my $loaded = $cluster->sql('london', 'SELECT pg_conf_load_time()');
    $cluster->sql('london', 'SELECT pg_reload_conf()');
    $cluster->poll('london', "SELECT pg_conf_load_time() > '$loaded'", 't', 'the server has reloaded');
    my ($first, $second) = $pool->clients(2);
    $first->must('BEGIN');
    is($second->query('SELECT 1'), $served, 'that backend does not keep a second transaction waiting forever');
    is($earlier->query('SELECT 1'), $served, 'and its own client gets a new one');
}

done_testing();
