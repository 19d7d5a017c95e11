# SPDX-License-Identifier: PostgreSQL
#
# The split port of pg_ha_router: what a standby answers, and that a client cannot notice it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaWire qw(message simple parse run_prepared extended sync);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '2s'\npg_ha.on_lost_transaction = error\n");
$cluster->start_all;
$cluster->sql('london', <<'END');
CREATE TABLE t (v int); INSERT INTO t VALUES (1); CREATE UNLOGGED TABLE u AS SELECT 5 AS v; CREATE SEQUENCE s;
CREATE ROLE reporter; GRANT SELECT ON t TO reporter;
CREATE FUNCTION place() RETURNS text STABLE LANGUAGE plpgsql AS $$ BEGIN
    RETURN CASE current_setting('in_hot_standby') WHEN 'on' THEN 'standby' ELSE 'primary' END; END $$;
CREATE FUNCTION volatile_place() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN place(); END $$;
CREATE FUNCTION careless() RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN
    RETURN (SELECT v FROM u); EXCEPTION WHEN OTHERS THEN RETURN -1; END $$;
CREATE FUNCTION noisy() RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'once'; RETURN v FROM u; END $$;
CREATE FUNCTION try_int(text) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN
    RETURN $1::int; EXCEPTION WHEN OTHERS THEN RETURN -1; END $$;
CREATE FUNCTION late(int) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN
    IF $1 = 3 THEN PERFORM random(); END IF; RETURN $1; END $$;
CREATE FUNCTION slow() RETURNS void STABLE LANGUAGE plpgsql AS $$ BEGIN
    LOOP EXIT WHEN place() = 'primary'; END LOOP; END $$;
END
my @standbys = qw(paris rome);
my $router = PgHaRouter->new($cluster, split => 1, options => [qw(--wait-timeout 60)]);
my $writer = PgHaWire->new($router->port);
my $serial = 0;

# The primary answers until the second backend has logged in, and whenever the standby is a few milliseconds late.
sub reach_standby {
    my ($session) = @_;
    $cluster->until_true(60, 'a standby answers',
        sub { $session->value('SELECT place() -- ' . ++$serial) eq 'standby' });
    return $session;
}
sub session { return reach_standby(PgHaWire->new($router->split_port)); }

sub transactions { return $router->metric(qq{pg_ha_router_split_transactions_total{standby="$_[0]"}}); }

# Runs the steps in a new session, again if a standby was late. A step is SQL, or a reference to messages or code.
sub answers {
    my @steps = @_;
    my @answers;
    $cluster->until_true(60, 'no standby is late', sub {
        my $session = session();
        my $late = transactions('behind') + transactions('unavailable');
        @answers = map { !ref ? $session->query($_) : ref eq 'CODE' ? $_->($session) : $session->request($$_) } @steps;
        return $late == transactions('behind') + transactions('unavailable');
    });
    return join ' / ', @answers;
}
sub read_of { return "$_[0]; SELECT 1; ready " . ($_[1] // 'I'); }

# -- what is a read
for my $case (
    [ standby => 'SELECT place() FROM t LIMIT 1' ],
    [ standby => 'WITH a AS (SELECT count(*), now() FROM pg_class) SELECT place() FROM a' ],
    [ primary => 'SELECT place() FROM t LIMIT 1 FOR UPDATE' ],
    [ primary => 'WITH a AS (DELETE FROM t WHERE false) SELECT place()' ],
    [ primary => 'SELECT volatile_place()' ],
    [ primary => q{SELECT place() WHERE nextval('s') > 0} ],
    [ primary => 'SELECT place() FROM s' ],
    [ primary => 'SELECT place() FROM u' ],
    [ primary => 'SELECT place() WHERE careless() = 5' ],
    [ primary => 'SELECT place() WHERE pg_backend_pid() > 0' ],
    [ primary => 'SELECT place() WHERE pg_try_advisory_xact_lock(1)' ],
    [ standby => q{SELECT place() WHERE try_int('x') = -1} ],
    [ primary => 'SELECT place() WHERE pg_current_snapshot() IS NOT NULL' ],
    [ primary => 'SELECT place() FROM pg_settings LIMIT 1' ])
{
    my ($place, $sql) = @$case;
    is(answers($sql, \(extended($sql) . sync())), join(' / ', (read_of($place)) x 2), "the $place answers $sql");
}
is(answers('SELECT noisy()', sub { $_[0]->types =~ tr/N// }), read_of(5) . ' / 1', 'a notice arrives once');
is(answers('SELECT 1 / (v - v) FROM t'), 'ERROR 22012; ready I', 'so does an error');
like(answers('BEGIN', 'SELECT place()'), qr/primary/, 'a transaction that may write is on the primary');
like(answers('CREATE TEMP TABLE t (v int)', 'SELECT place(), count(*) FROM t'), qr/primary\|0/,
    'as is a session with temporary objects');
my $big = q{SELECT repeat('x', 100000)};
is(answers("$big || current_setting('in_hot_standby')", "$big; DELETE FROM t WHERE false",
        \(extended($big) . extended('DELETE FROM t WHERE false') . sync())),
    join(' / ', read_of('100002 bytes'), ('100000 bytes; SELECT 1; DELETE 0; ready I') x 2),
    'a write may follow a large result');
for my $value (q{try_int(replace(n::text, '3', 'x'))}, 'late(n)') {
    my $sql = "$big, $value FROM generate_series(1, 3) n";
    like(answers($sql), qr/SELECT 3; ready I$/, "$value may follow a large result");
    like(answers('BEGIN READ ONLY', $sql), qr/SELECT 3; ready T$/, 'also in a transaction');
}
is(answers(\(simple('DELETE FROM t WHERE v < 0') . message('X'))), 'DELETE 0; ready I', 'Terminate may follow a write');
session()->put(simple('INSERT INTO t VALUES (-1)'));
$cluster->poll('london', 'SELECT count(*) FROM t WHERE v = -1', 1, 'the write of a client that has disconnected runs');
unlike($cluster->log_text($_), qr/needs the primary/, "$_ logs no declined request")
    for @standbys;

# -- both backends have the session's state
is(answers('SET app.tenant = 7', 'SET ROLE reporter', q{SELECT place(), current_user, current_setting('app.tenant')},
        'DISCARD ALL', q{SELECT place(), current_user, current_setting('app.tenant', true)}) =~ s/[A-Z][^\/]*//gr,
    '/ standby|reporter|7; / / standby|postgres|; ' =~ s/^/\/ /r, 'settings and the role follow');
is(answers(\(parse('a', 'SELECT place()') . run_prepared('a') . sync()), 'BEGIN', \(run_prepared('a') . sync())),
    join(' / ', read_of('standby'), 'BEGIN; ready T', read_of('primary', 'T')),
    'the primary gets a statement that was prepared on the standby');
is(answers(map { \($_ . sync()) } parse('a', 'SELECT 1, place()'), run_prepared('a'),
        message('C', "Sa\0") . parse('a', 'SELECT 2, place()'), run_prepared('a')),
    join(' / ', 'ready I', read_of('1|standby'), 'ready I', read_of('2|standby')), 'the standby gets a replaced one');
my @unnamed = (extended('DELETE FROM t WHERE false'), parse('b', 'BEGIN'), extended('SELECT place()'));
is(answers(map { \($_ . sync()) } @unnamed, run_prepared('b'), run_prepared('')) =~ s/.* \/ //r,
    read_of('primary', 'T'), 'the unnamed statement follows too');
like(answers(\(extended('SELECT 1') . sync() . extended('SELECT place()') . sync()), sub { $_[0]->answer }),
    qr/primary/, 'a pipeline goes to the primary');

# -- read-only transactions
my $begun = 'BEGIN; ready T';
my $insert = sub { $writer->must('INSERT INTO t VALUES (0)'); return () };
is(answers('BEGIN READ ONLY', 'SET LOCAL app.x = 1', 'SELECT volatile_place()', 'COMMIT'),
    "$begun / SET; ready T / " . read_of('standby', 'T') . ' / COMMIT; ready I',
    'a read-only transaction is on a standby');
like(answers('SET default_transaction_read_only = on', 'BEGIN', 'SELECT place()'), qr/standby/, 'also by default');
my $count = run_prepared('a') . sync();
is(answers('BEGIN READ ONLY', 'SET LOCAL app.x = 1', \(parse('a', 'SELECT count(*) FROM t') . $count), $insert,
        q{SELECT place(), current_setting('app.x') FROM u}, \$count, 'COMMIT') =~ s/ \d+; SELECT/ N; SELECT/gr,
    join(' / ', $begun, 'SET; ready T', (map { read_of($_, 'T') } qw(N primary|1 N)), 'COMMIT; ready I'),
    'it continues on the primary when it needs to');
my @repeatable = ('BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY', 'SELECT count(*) FROM t');
like(answers(@repeatable, 'SELECT place() FROM u'), qr/primary; SELECT 1; ready T$/,
    'with a snapshot too, if the primary gives the same results');
like(answers(@repeatable, $insert, 'SELECT v FROM u', 'ROLLBACK', @repeatable, 'SELECT place()'),
    qr/ERROR 40001; ready E \/ ROLLBACK; ready I .*primary/, 'otherwise it fails, and its retry is on the primary');
like(answers(@repeatable, $insert, 'SELECT random()', sub { $_[0]->error('M') . $_[0]->error('H') }),
    qr/began on a standby.*write port/, 'the error has the reason and the remedy');
like(answers(@repeatable, $insert, 'SELECT 1 / 0'), qr/ERROR 22012; ready E$/, 'an ordinary error stays what it is');
like(answers($_, 'SELECT now()', q{SELECT now() WHERE pg_total_relation_size('t') > 0}), qr{ / (.*ready T) / \1$},
    'now() stays the same on the primary') for 'BEGIN READ ONLY', $repeatable[0];
like(answers('BEGIN READ ONLY', 'SET LOCAL app.z = 1', 'COMMIT', 'SHOW app.z'), qr{/ ; SHOW; ready I$},
    'a custom setting of the standby is defined on the primary');
like(answers('BEGIN READ ONLY', 'DECLARE c CURSOR FOR SELECT generate_series(1, 3)', 'FETCH c', 'SELECT v FROM u',
        'FETCH c'), qr/2; FETCH 1; ready T$/, 'a cursor keeps its position');
like(answers('BEGIN READ ONLY', 'SET app.y = 2', 'COMMIT', 'SHOW app.y', q{SELECT current_setting('app.y'), place()}),
    qr/COMMIT; ready I \/ 2; SHOW.* 2\|standby/, 'a SET outlasts the transaction on both servers');
like(answers(q{BEGIN READ ONLY; SET work_mem = '7MB'; COMMIT AND CHAIN; RESET work_mem; COMMIT},
    q{SELECT current_setting('work_mem'), place()}), qr{/ 4MB\|standby},
    'a SET that the standby has committed before it declined does not remain there');
like(answers('BEGIN READ ONLY', 'INSERT INTO t VALUES (0)'), qr/ERROR 25006; ready E$/, 'a write fails as always');

# -- cancels and timeouts
like(answers(q{SET statement_timeout = '1s'}, 'SELECT slow()'), qr/ERROR 57014/, 'a timeout is not tried again');
sub start_slow_read {
    my $session = session()->must(@_)->put(simple('SELECT slow()'));
    my $name;
    $cluster->until_true(60, 'the read runs on a standby', sub {
        $session->put(simple('SELECT slow()'))->answer if $session->has_input(0);
        ($name) = grep { $cluster->sql($_, q{SELECT count(*) FROM pg_stat_activity
            WHERE query = 'SELECT slow()' AND state = 'active'}) } @standbys;
        return $name;
    });
    return ($session, $name);
}
my ($slow) = start_slow_read();
$slow->cancel;
is($slow->answer, 'ERROR 57014; ready I', 'a cancel request reaches the standby');
($slow) = start_slow_read();
$writer->must('SELECT pg_cancel_backend(' . unpack('N', $slow->{key}) . ')');
is($slow->answer, 'ERROR 57014; ready I', 'so does pg_cancel_backend() on the primary');
{
    my ($session) = start_slow_read(q{SET idle_session_timeout = '3s'});
    $cluster->poll('london', 'SELECT count(*) FROM pg_stat_activity WHERE pid = ' . unpack('N', $session->{key}), 0,
        'the primary has ended the idle backend');
    $session->cancel;
    $session->answer;
    is($session->query('DELETE FROM t WHERE false'), 'DELETE 0; ready I', 'a session that only reads is not idle');
    is(reach_standby($session)->answer, 'FATAL 57P05; closed', 'one that is idle after a read ends');
}

# -- a standby whose configuration changes results
{
    my $session = session();
    for my $change (q{SET timezone = 'Asia/Tokyo'}, 'RESET timezone') {
        for my $name (@standbys) {
            $cluster->sql($name, $_) for "ALTER SYSTEM $change", 'SELECT pg_reload_conf()';
            $cluster->poll($name, q{SELECT current_setting('timezone') = 'Asia/Tokyo'}, $change =~ /^SET/ ? 't' : 'f',
                "$name has reloaded");
        }
        my $sql = q{SELECT '2020-01-01 20:00+00'::timestamptz};
        is_deeply([ map { $session->value($sql) } 1 .. 3 ], [ ($writer->value($sql)) x 3 ], "$change on the standbys");
    }
    reach_standby($session);
}

# -- read your writes
{
    my $session = session();
    my $before = transactions('answered');
    my @missed = grep {
        $writer->must("INSERT INTO t VALUES ($_)");
        $session->value('SELECT max(v) FROM t') ne $_;
    } 1 .. 100;
    is("@missed", '', 'each read sees the write of another connection');
    cmp_ok(transactions('answered'), '>', $before, 'and standbys have answered');
}

# -- standbys that are behind
sub while_replay_is_paused {
    my ($check) = @_;
    my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has caught up") for @standbys;
    $cluster->sql($_, 'SELECT pg_wal_replay_pause()') for @standbys;
    $cluster->poll($_, 'SELECT pg_get_wal_replay_pause_state()', 'paused', "$_ has paused its replay") for @standbys;
    $check->();
    $cluster->sql($_, 'SELECT pg_wal_replay_resume()') for @standbys;
    return;
}

sub block_on_standby {
    my @steps = @_;
    my $session;
    $cluster->until_true(60, 'a standby has the transaction',
        sub { ($session = session()->must(@steps))->value('SELECT place()') eq 'standby' });
    return $session;
}
my $newest = 'SELECT max(v), place() FROM t';
{
    my @sessions = map { session() } 1 .. 3;
    my ($block, $snapshot) = map { block_on_standby($_) } 'BEGIN READ ONLY', $repeatable[0];
    my $cursor = block_on_standby('BEGIN READ ONLY', 'DECLARE c CURSOR FOR SELECT 1');
    while_replay_is_paused(sub {
        PgHaWire->new($cluster->node('london')->{port})
            ->must('SET synchronous_commit = off', 'INSERT INTO t VALUES (101)');
        $_->put(simple($newest)) for @sessions;
        is($_->answer, read_of('101|primary'), 'a read sees a commit that bypasses the router') for @sessions;
        is($block->value($newest), '101|primary', 'so does the next statement of an open transaction');
        is($snapshot->value($newest), '100|standby', 'unless that has a snapshot');
        is($cursor->query('COMMIT'), 'COMMIT; ready I', 'a COMMIT needs no current standby');
    });
}
# -- a router that does not ask the primary
{
    my $alone = PgHaRouter->new($cluster, split => 1, options => [qw(--split-consistency router)]);
    my $direct = PgHaWire->new($cluster->node('london')->{port})->must('SELECT pg_advisory_lock(1)');
    my ($listener, $job) = (PgHaWire->new($alone->port)->must('LISTEN jobs'), PgHaWire->new($alone->port));
    my ($session, $worker) = map { PgHaWire->new($alone->split_port) } 1, 2;
    reach_standby($_) for $session, $worker;
    while_replay_is_paused(sub {
        $writer->must('INSERT INTO t VALUES (102)');
        is($session->value($newest), '101|standby', 'control: such a router misses the commit of another router');
        is($session->value('SELECT max(v) FROM t, u'), 'ERROR 42702; ready I', 'a request goes to the primary');
        is($session->value($newest), '102|primary', 'what it could see there stays visible');
    });
    reach_standby($worker);
    while_replay_is_paused(sub {
        $job->put(simple(
            q{DO 'BEGIN INSERT INTO t VALUES (103); NOTIFY jobs; COMMIT; PERFORM pg_advisory_xact_lock(1); END'}));
        is(($listener->next_message)[0], 'A', 'a request commits, notifies and continues');
        is($worker->value($newest), '103|primary', 'a read sees that commit');
    });
    undef $direct;
    $job->answer;
    $alone->stop;
}

# -- an open write, after which the flushed WAL ends inside a record
{
    my $reader = session();
    my $flushed = q{SELECT pg_current_wal_flush_lsn() - '0/0'};
    $writer->must('CREATE TABLE bulk (v text)', 'BEGIN');
    $cluster->until_true(60, 'a standby answers while no standby can replay all flushed WAL', sub {
        my $before = $writer->value($flushed);
        $writer->must(q{INSERT INTO bulk SELECT repeat('x', 1900) FROM generate_series(1, 20)}) if $before % 8192;
        return !($before % 8192) && $reader->value('SELECT place() -- ' . ++$serial) eq 'standby'
            && $writer->value($flushed) == $before
            && !grep { $cluster->sql($_, q{SELECT pg_last_wal_replay_lsn() - '0/0'}) >= $before } @standbys;
    });
    $writer->must('ROLLBACK');
}

# -- failures
my ($orphan, $lost) = start_slow_read();
my @open = map { session()->must('BEGIN READ ONLY', 'SET LOCAL app.x = 3') } 1 .. 3;
$cluster->kill_everything($lost);
is($orphan->answer, read_of(''), 'the primary answers the read of a standby that fails');
is($_->value(q{SELECT current_setting('app.x')}), 3, 'an open transaction goes on') for @open;
$cluster->start($lost);
$cluster->wait_ready('london');
my $session = session()->must('SET app.tenant = 8');
$cluster->kill_everything('london');
is($session->query('INSERT INTO t VALUES (104)'), 'INSERT 0 1; ready I', 'a session survives a failover');
is(reach_standby($session)->value(q{SELECT max(v), current_setting('app.tenant') FROM t}), '104|8',
    'and reads on the remaining standby');

done_testing();
