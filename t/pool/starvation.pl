# SPDX-License-Identifier: PostgreSQL
#
# Clients that have gone, are idle or wait for a lock neither fill the server nor starve the others of their pool.
# Direct connections are the control.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(max);
use PgHaCluster;
use PgHaCtl;
use PgHaPool;
use PgHaWire qw(extended message parse run_prepared simple sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'],
    settings => "pg_ha.lease_duration = '10s'\nmax_prepared_transactions = 1\nmax_connections = 50\n");
$cluster->start_first;
my $direct_port = $cluster->node('london')->{port};
my $admin = PgHaWire->new($direct_port)->must(<<'END');
CREATE ROLE app LOGIN;
CREATE ROLE batch LOGIN;
CREATE TABLE gate (n int);
GRANT ALL ON gate TO PUBLIC;
CREATE FUNCTION in_sql(bigint) RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_lock($1)';
CREATE FUNCTION in_plpgsql(bigint) RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_lock($1); END'
END
my ($pool, $served) = (undef, '1; SELECT 1; ready I');
my $of_clients = q{FROM pg_stat_activity WHERE usename IN ('app', 'batch')};

sub wait_for_backends {
    my ($most) = @_;
    return $cluster->until_true(60, "at most $most backends are left",
        sub { $admin->value("SELECT count(*) $of_clients") <= $most });
}

sub restart {
    my ($size, @options) = @_;
    $pool->stop if $pool;
    $admin->must("SELECT pg_terminate_backend(pid) $of_clients");
    wait_for_backends(0);
    $pool = PgHaPool->new($cluster, $size, options => [ qw(--queue-timeout 40), @options ]);
    return;
}

# -- clients that give up
# Each client sends the request, and closes its socket once that runs. Returns the most backends that it has seen.
my $abandoned = 0;
sub abandon {
    my ($clients, $request, $farewell) = @_;
    my $most = 0;
    while (my $client = shift @$clients) {
        my $mark = '-- ' . ++$abandoned;
        $client->put(simple("$request $mark"));
        $cluster->until_true(60, "request $abandoned waits on the server", sub {
            my ($all, $own) = split /\|/, $admin->value("SELECT count(*), count(*) FILTER (WHERE query LIKE '%$mark'
                AND wait_event_type IN ('Lock', 'Timeout')) $of_clients");
            $most = max($most, $all);
            return $own;
        });
        $client->put($farewell // '');
    }
    return $most;
}

sub close_gate { return PgHaWire->new($direct_port)->must('BEGIN', 'LOCK gate'); }

for ([ 'a query', 'TABLE gate' ], [ 'a transaction', 'BEGIN; INSERT INTO gate VALUES (1)' ],
    [ 'a long query, with Terminate', 'SELECT pg_sleep(600)', message('X') ]) {
    my ($name, @request) = @$_;
    restart(2);
    my $gate = close_gate();
    my ($other, @impatient) = $pool->clients(5);
    wait_for_backends(2);
    is(abandon(\@impatient, @request), 2, "$name: the backends of clients that have gone count toward --pool-size");
    is($other->query('SELECT 1'), $served, "$name: another client is served while those requests cannot finish");
}

restart(5, qw(--max-backends 2));
{
    my $gate = close_gate();
    my ($other, @impatient) = ($pool->client(user => 'batch'), $pool->clients(4));
    wait_for_backends(2);
    is(abandon(\@impatient, 'TABLE gate'), 2, 'they count toward --max-backends too');
    is($other->query('SELECT 1'), $served, "and yield to another pool's client");
}

restart(2);
for ([ 'directly', $direct_port, 2 ], [ 'in a pool', $pool->port, 3 ]) {
    my ($how, $port, $value) = @$_;
    my $gate = close_gate();
    abandon([ $pool->client(port => $port) ], "INSERT INTO gate VALUES ($value)");
    $gate->must('SELECT pg_sleep(1.5)', 'COMMIT');
    $cluster->poll('london', "SELECT count(*) FROM gate WHERE n = $value", 1,
        "$how: an abandoned request finishes if no client needs its place");
}

# -- a client that prepares without Sync, as asyncpg does
# Sends the messages and Flush, and reads up to a message of the given types. Returns the types that it has read.
sub flush_until {
    my ($client, $last, @messages) = @_;
    my $types = '';
    $client->put(@messages, message('H'));
    $types .= ($client->next_message)[0] until $types =~ /(?:[$last]|closed|timeout)\z/;
    return $types;
}

sub prepare { return flush_until($_[0], 'TnE', parse($_[1], $_[2]), message('D', "S$_[1]\0")); }

restart(1);
for ([ 'directly', $direct_port ], [ 'in a pool', $pool->port ]) {
    my ($how, $port) = @$_;
    my ($named, $unnamed, $syncing, $other) = $pool->clients(4, port => $port);
    is(prepare($named, 's', 'SELECT $1::int + 1'), '1tT', "$how: a client prepares without Sync");
    is(prepare($unnamed, '', 'SELECT $1::int + 2'), '1tT', "$how: another prepares the unnamed statement");
    is(prepare($syncing, $_, 'SELECT 3'), '1tT', "$how: a third prepares $_") for qw(s t);
    is($other->request(extended('SELECT 1'), sync), $served, "$how: these idle clients leave the backend to a fourth");
    is($named->request(run_prepared('s', 10), sync), '11; SELECT 1; ready I', "$how: the named statement runs");
    is($unnamed->request(run_prepared('', 10), sync), '12; SELECT 1; ready I', "$how: so does the unnamed one");
    is($syncing->request(sync), 'ready I', "$how: a lone Sync is answered");
    is($syncing->request(run_prepared('s'), run_prepared('t'), sync), '3; SELECT 1; 3; SELECT 1; ready I',
        "$how: both statements of the third run");
    is($_->query('SELECT 1'), $served, "$how: no ReadyForQuery is left over") for $named, $unnamed, $syncing;

    is(prepare($named, 'bad', 'SELECT nonsense'), 'E', "$how: a Parse fails");
    $admin->must('SELECT pg_sleep(0.5)');
    is($named->request(run_prepared('s', 10), sync), 'ready I', "$how: and all messages up to Sync are skipped");

    is(flush_until($named, 'CE', extended('INSERT INTO gate VALUES (4)')), '12nC',
        "$how: a client writes without Sync");
    $other->put(simple('SELECT 1'));
    $admin->must('SELECT pg_sleep(0.5)');
    is($named->request(extended('SELECT 1 / 0'), sync), 'ERROR 22012; ready I', "$how: and fails later");
    is($admin->value('SELECT count(*) FROM gate WHERE n = 4'), 0, "$how: which rolls that write back");
    is($other->answer, $served, "$how: the next client is served");

    prepare($named->must('BEGIN', 'SET LOCAL work_mem = 99'), 'in block', 'SHOW work_mem');
    $other->put(simple('SELECT 1'));
    $admin->must('SELECT pg_sleep(0.5)');
    is($named->request(run_prepared('in block'), sync), '99kB; SHOW; ready T', "$how: a transaction stays open");
    $named->must('COMMIT');
    is($other->answer, $served, "$how: until it commits");
}

# -- instances that wait for a migration's lock
my @lock_requests = (
    simple('SELECT 1 FROM pg_advisory_lock(1)'), extended('SELECT 1 FROM pg_advisory_lock($1::bigint)', 2) . sync,
    simple('SELECT 1 FROM pg_advisory_lock_shared(3)'), simple('SELECT 1 FROM in_sql(4)'),
    simple('SELECT 1 FROM in_plpgsql(5)'),
);
my $lock_waits = q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted};
restart(1);
for ([ 'directly', $direct_port ], [ 'in a pool', $pool->port ]) {
    my ($how, $port) = @$_;
    my ($holder, $worker, @instances) = $pool->clients(2 + @lock_requests, port => $port);
    $holder->must('SELECT pg_advisory_lock(key) FROM generate_series(1, 5) key');
    $instances[$_]->put($lock_requests[$_]) for 0 .. $#instances;
    $cluster->poll('london', $lock_waits, scalar @instances, "$how: all instances wait for the migration's locks");
    is($worker->query('SELECT 1'), $served, "$how: the migration works on a second connection");
    $holder->must('SELECT pg_advisory_unlock_all()');
    is_deeply([ map { $_->answer } @instances ], [ ($served) x @instances ], "$how: the instances get their locks");
    $_->must('SELECT pg_advisory_unlock_all()') for @instances;
}

restart(1);
{
    my @clients = $pool->clients(2);
    wait_for_backends(1);
    $admin->must('SELECT pg_advisory_lock(6)');
    $_->put(simple('SELECT 1 FROM pg_advisory_xact_lock(6)')) for @clients;
    $cluster->poll('london', $lock_waits, 1, 'a client waits for a transaction-level lock');
    $admin->must('SELECT pg_sleep(0.5)');
    is($admin->value("SELECT count(*) $of_clients"), 1, 'control: its backend still counts');
    $admin->must('SELECT pg_advisory_unlock(6)');
    is($_->answer, $served, 'and each client is served in turn') for @clients;
}

# -- an idle client whose unnamed statement was too large for the router's record
restart(1);
{
    my ($loader, $other) = $pool->clients(2);
    wait_for_backends(1);
    my $backend = 'SELECT pg_backend_pid()';
    $loader->request(parse('', "$backend --" . 'x' x 300_000), parse(s => 'SELECT 1'), run_prepared('s'), sync);
    is(scalar(grep { $_->{kept_for} } $pool->show('SERVERS')), 1, 'a large statement keeps its backend until it runs');
    my $answer = $loader->request(run_prepared(''), sync);
    is($other->request(extended($backend), sync), $answer, 'which then serves other clients');
    is($loader->request(run_prepared(''), sync), 'ERROR 26000; ready I', "a second run gets no other's statement");
}

# -- clients that wait for a prepared transaction
restart(1);
{
    my ($preparer, $other) = $pool->clients(2);
    my $kept = 'SELECT count(reason) FROM ha_pooled_backends';
    for my $end ('COMMIT PREPARED', 'ROLLBACK PREPARED') {
        wait_for_backends(1);
        $preparer->must('BEGIN', 'LOCK gate', q{PREPARE TRANSACTION 'p'}, 'ROLLBACK');    # as some drivers do
        $other->put(simple('SELECT 1 FROM (SELECT count(*) FROM gate) counted'));
        $cluster->poll('london', 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, 'the whole pool waits');
        is($preparer->query("$end 'p'"), "$end; ready I", "$end still has a backend") or last;
        is($other->answer, $served, 'and ends that wait');
        is($admin->value($kept), 0, 'its client then shares again');
    }
    $preparer->must('BEGIN', q{PREPARE TRANSACTION 'p'});
    $admin->must(q{COMMIT PREPARED 'p'});
    $preparer->must('SELECT 1');
    is($admin->value($kept), 0, 'as it does after a query, if another session has committed');
}

# -- the triggers of others
restart(2);
$admin->must(<<'END');
CREATE EXTENSION dblink;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION tcn;
CREATE TABLE watched (id serial PRIMARY KEY);
GRANT ALL ON watched, watched_id_seq TO PUBLIC;
CREATE TRIGGER in_c AFTER INSERT ON watched FOR EACH ROW EXECUTE FUNCTION triggered_change_notification();
CREATE FUNCTION calls_c() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM dblink_get_connections(); RETURN NEW; END';
CREATE TRIGGER calls_c AFTER UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION calls_c()
END
{
    my ($client, $other) = $pool->clients(2);
    my $kept = 'SELECT count(reason) FROM ha_pooled_backends';
    for my $sql ('INSERT INTO watched DEFAULT VALUES', 'UPDATE watched SET id = id', 'SELECT set_limit(0.5)') {
        $client->must($sql);
        is($admin->value($kept), 0, "no backend is kept after $sql");
    }
    is(join(' ', map { $_->value('SELECT show_limit()') } $other, $client), '0.3 0.5', 'each client has its own limit');
    $client->must('SELECT dblink_get_connections()');
    is($admin->value($kept), 1, "control: a client's own call keeps its backend");
}

# -- kept backends that fill --max-backends
restart(2, qw(--max-backends 3));
{
    my ($waiting, @keepers) = $pool->clients(4);
    my $ctl = PgHaCtl->new($cluster);
    my $starvation = q{SELECT value, problem FROM ha_health WHERE "check" = 'pool_starvation_seconds'};
    $_->must('SELECT dblink_get_connections()') for @keepers;
    is($admin->value($starvation), '0|NULL', 'kept backends alone are no problem');
    $waiting->put(simple('SELECT 1'));
    $ctl->comes_to_say(1, qr/1 pooled clients wait .* 3 others keep theirs, mainly for the library dblink/,
        'the status names a starved pool, with the cause', qw(status -d), $ctl->conninfo);
    my $elsewhere = $pool->client(database => 'template1');
    is($elsewhere->query('SELECT 1'), $served, "another database's client is served") for 1, 2;
    ok(!$waiting->has_input(0.5), 'while the full pool does not grow');
    pop @keepers;
    is($waiting->answer, $served, 'until a client leaves');
    $cluster->poll('london', $starvation, '0|', 'which ends the problem');
}

# -- a full pool whose idle backends have other startup options
restart(9, qw(--max-backends 4));
{
    my ($listener, $worker) = $pool->clients(2, options => '-c statement_timeout=1h');
    $admin->must("SELECT pg_terminate_backend(pid) $of_clients");
    wait_for_backends(0);
    $listener->must('LISTEN jobs');
    my @web = $pool->clients(3);
    $_->must('BEGIN', 'SELECT 1') for @web;
    $_->must('COMMIT') for @web;
    $cluster->poll('london', 'SELECT kept_backends, idle_backends FROM ha_pools', '1|3',
        'kept and idle backends have all places');
    is($worker->query('SELECT 1'), $served, 'a client takes the place of an idle backend of its own pool');
}


restart(30, qw(--max-backends 20));
{
    my $worker = $pool->client(options => '-c statement_timeout=1h');
    my ($web, @listeners) = ($pool->clients(19), $pool->clients(2, user => 'batch'));
    $admin->must("SELECT pg_terminate_backend(pid) $of_clients");
    wait_for_backends(0);
    $web->must('BEGIN', 'SELECT 1');
    $_->must('LISTEN jobs') for @listeners;
    $web->must('COMMIT');
    $cluster->poll('london', 'SELECT sum(kept_backends), sum(idle_backends) FROM ha_pools', '20|1',
        'kept backends alone reach the limit');
    $worker->put(simple('SELECT 1'));
    ok(!$worker->has_input(1), 'a client with other options then waits');
    is($web->query('SELECT 1'), $served, 'but the pool keeps its last shared backend');
}

done_testing();
