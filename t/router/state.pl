# SPDX-License-Identifier: PostgreSQL
#
# A session gets the answers of a direct connection on each of its backends: on a standby of the split port, and after a
# switchover. If it cannot, ha_routed_sessions lists it beforehand, and it ends with an error.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaWire qw(message simple parse run_prepared extended sync);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '2s'\npg_ha.drain_timeout = '5s'\n");
$cluster->start_all(sub {
    my $file = $cluster->data('london') . '/pg_hba.conf';
    PgHaCluster::write_file($file, "host all secretive all scram-sha-256\n" . PgHaCluster::read_file($file));
    $cluster->sql('london', 'SELECT pg_reload_conf()');
});
my $primary = $cluster->wait_whole;
$cluster->sql($primary, <<'END');
CREATE TABLE price (v bigint); CREATE TABLE ids AS SELECT 1 AS id; CREATE TABLE grown AS SELECT 1 AS v;
CREATE TABLE people AS SELECT 'a@b' AS email, 'Ann' AS name; CREATE TABLE locked (v serial);
CREATE TABLE renamed AS SELECT 1 AS v; CREATE TABLE keyed (v int PRIMARY KEY); CREATE TABLE by_sql AS SELECT 7 AS v;
CREATE SCHEMA v1 CREATE VIEW orders AS SELECT 'one'; CREATE SCHEMA v2 CREATE VIEW orders AS SELECT 'two';
CREATE ROLE shop LOGIN; CREATE ROLE anon; CREATE ROLE boss SUPERUSER; CREATE ROLE deputy LOGIN IN ROLE boss;
CREATE ROLE actor LOGIN IN ROLE anon; CREATE ROLE secretive LOGIN PASSWORD 'secret'; CREATE ROLE banned LOGIN;
ALTER ROLE shop SET search_path = v1; ALTER ROLE shop SET app.kept = 1; ALTER ROLE actor SET role = anon;
GRANT USAGE ON SCHEMA v1, v2 TO shop; GRANT SELECT ON v1.orders, v2.orders TO shop;
CREATE ROLE modest LOGIN SUPERUSER; ALTER ROLE modest SET role = anon;
CREATE ROLE maiden; CREATE FUNCTION replicate() RETURNS text SECURITY DEFINER
    RETURN set_config('session_replication_role', 'replica', false);
CREATE FUNCTION search_simply() RETURNS text SECURITY DEFINER
    RETURN set_config('default_text_search_config', 'simple', false);
CREATE SEQUENCE a; CREATE SEQUENCE b; CREATE TABLE numbered (v int GENERATED ALWAYS AS IDENTITY);
CREATE EXTENSION tablefunc; CREATE EXTENSION pg_visibility;
CREATE FUNCTION row_validator(int, float8, float8) RETURNS SETOF float8 AS 'tablefunc', 'normal_rand' LANGUAGE c;
ALTER FUNCTION pg_truncate_visibility_map IMMUTABLE;
CREATE TYPE mood AS ENUM (); CREATE TABLE moods (v mood);
CREATE SEQUENCE tenant; GRANT SELECT ON tenant TO shop; CREATE SEQUENCE ticket; GRANT USAGE ON ticket TO shop;
CREATE FUNCTION enter_tenant() RETURNS bigint SECURITY DEFINER RETURN setval('tenant', 7);
CREATE UNLOGGED TABLE staging (id int); CREATE TABLE goods AS SELECT 1 AS id; CREATE UNLOGGED SEQUENCE fleeting;
CREATE TABLE parted (v int) PARTITION BY LIST (v); CREATE UNLOGGED TABLE part PARTITION OF parted DEFAULT
END
my $router = PgHaRouter->new($cluster, split => 1, options => [qw(--wait-timeout 60)]);

sub direct_port { return $cluster->node($primary)->{port}; }
sub session { return PgHaWire->new($router->port, from => PgHaWire::own_address(), @_); }
sub prepare { return \(parse(@_) . sync); }
sub run { return \(run_prepared(@_) . sync); }

sub run_binary {
    my ($name, $value) = @_;
    return \(message('B', pack 'Z* Z* n n n N/a* n', '', $name, 1, 1, 1, $value, 0) . message('E', "\0" x 5) . sync);
}

# A step is SQL, or a reference to messages.
sub answers {
    my ($session, @steps) = @_;
    return join ' / ', map { $session->request(ref() ? $$_ : simple($_)) . $session->error('R') } @steps;
}

my $serial = 0;

sub reach_standby {
    my ($session) = @_;
    $cluster->until_true(60, 'a standby answers', sub {
        my $name = 'probe' . ++$serial;
        return $session->request(parse($name, "SELECT current_setting('in_hot_standby') -- $name"), run_prepared($name),
            message('C', "S$name\0"), sync) =~ /^on;/;
    });
    return $session;
}

# A case has its name, its first steps, a change by another session, its later steps, a part of their answers, and
# startup parameters.
my $changed_result = 'ERROR 0A000; ready IRevalidateCachedQuery';
my @cases = (
    [ 'a parameter keeps its type', [ prepare('s', 'INSERT INTO price VALUES ($1) RETURNING v::text') ],
        'ALTER TABLE price ALTER v TYPE float8', [ run_binary('s', pack 'q>', 42) ], '42; INSERT' ],
    [ 'so does one of the unnamed statement', [ prepare('', 'SELECT id::text FROM ids WHERE id = $1') ],
        'ALTER TABLE ids ALTER id TYPE bigint', [ run_binary('', pack 'N', 1) ], '1; SELECT 1' ],
    [ 'and one of PREPARE', ['PREPARE s AS SELECT count(*) FROM by_sql WHERE v = $1;'],
        'ALTER TABLE by_sql ALTER v TYPE numeric',
        [ 'EXECUTE s(7.2)', 'SELECT parameter_types, from_sql, statement FROM pg_prepared_statements' ],
        '{integer}|t' ],
    [ 'columns are not swapped', [ prepare('s', 'TABLE people'), run('s') ],
        q{ALTER TABLE people DROP email, ADD email text DEFAULT 'a@b'}, [ run('s') ], $changed_result ],
    [ 'a driver can prepare a changed statement again', [ prepare('s', 'TABLE grown') ], 'ALTER TABLE grown ADD w int',
        [ run('s'), run('s'), 'DEALLOCATE s', prepare('s', 'TABLE grown'), run('s') ], $changed_result ],
    [ 'a statement outlives the absence of its table', [ prepare('s', 'TABLE renamed') ],
        'ALTER TABLE renamed SET SCHEMA v2', [ run('s'), 'SET search_path = v2', run('s') ], '1; SELECT 1' ],
    [ 'a statement outlives its search_path',
        [ 'SET search_path = v1', prepare('s', 'TABLE orders'), 'RESET ALL' ], '',
        [ 'BEGIN READ ONLY', 'SET LOCAL search_path = v1', run('s'), 'COMMIT' ], 'one; SELECT 1' ],
    [ 'and its role', [ prepare('s', 'TABLE v1.orders'), prepare('t', 'SHOW ssl_ciphers'), 'SET ROLE anon' ], '',
        [ 'SELECT 1', 'RESET ROLE', run('s'), run('t') ], 'one; SELECT 1' ],
    PgHaCluster::major() >= 19 ? () : [ 'and the settings that gave its text a meaning',    # 19 has no such setting
        [ 'SET standard_conforming_strings = off', prepare('s', q{SELECT length('\\\\')}), 'RESET ALL' ], '',
        [ run('s') ], '1; SELECT 1' ],
    [ 'commands can be prepared too',
        [ prepare('b', 'BEGIN'), prepare('r', 'ROLLBACK'), prepare('e', ''), prepare('x', 'EXPLAIN SELECT') ], '',
        [ run('e'), run('x'), run('b'), 'SELECT 1 / 0', run('r') ], 'ROLLBACK; ready I' ],
    [ 'a parsed EXECUTE keeps its columns', [ 'PREPARE z AS SELECT 7', prepare('a', 'EXECUTE z') ], '', ['EXECUTE a'],
        '7; SELECT 1' ],
    [ 'a statement outlives the type of its column', ['PREPARE s AS TABLE moods'],
        'ALTER TABLE moods ALTER v TYPE text; DROP TYPE mood', ['EXECUTE s'], $changed_result ],
    [ 'the defaults of the role stay', ['SET app.kept = 5'],
        join(';', map { "ALTER ROLE shop $_" }
                'SET search_path = v2', q{SET timezone = 'Asia/Tokyo'}, 'RESET app.kept', 'SET app.new = 2'),
        [ 'TABLE orders', q{SELECT '2020-01-01 20:00+00'::timestamptz}, 'RESET ALL',
            q{SELECT *, current_setting('app.kept'), current_setting('app.new', true) FROM orders} ],
        'one|1|NULL', user => 'shop' ],
    [ 'so does a default role', [], 'ALTER ROLE actor RESET role; ALTER ROLE actor SET client_encoding = latin1',
        [ 'SELECT user', 'RESET ROLE', 'SELECT user', 'SHOW client_encoding' ], 'anon', user => 'actor' ],
    [ 'a custom setting stays defined',
        [ 'BEGIN; SET LOCAL app.a = 1; COMMIT', 'SET app.b = 1; SELECT 1 / 0', 'SET app.c = 1', 'RESET app.c' ], '',
        [q{SELECT current_setting('app.' || n, true) IS NULL FROM unnest('{a,b,c,d}'::text[]) n}], 'f; f; f; t' ],
    [ 'a setting may need the role', [ 'SET ROLE boss', 'SET session_replication_role = replica' ], '',
        [q{SELECT current_setting('session_replication_role')}], 'replica', user => 'deputy' ],
    [ 'also a role that the session has left',
        [ 'SET ROLE boss', 'SET session_replication_role = replica', 'RESET ROLE' ], '',
        [q{SELECT user, current_setting('session_replication_role')}], 'deputy|replica', user => 'deputy' ],
    [ 'also one that a function of another role has set', ['SELECT public.search_simply()'], '',
        [q{SELECT current_setting('default_text_search_config')}], 'pg_catalog.simple', user => 'shop' ],
    [ 'a role outlives its name', ['SET ROLE maiden'], 'ALTER ROLE maiden RENAME TO married',
        ['SELECT user'], 'married' ],
    [ 'a setting outlives the return to a default role',
        [ 'SET ROLE NONE', 'SET log_min_duration_statement = 50000', 'RESET ROLE' ], '',
        [q{SELECT user, current_setting('log_min_duration_statement')}], 'anon|50s', user => 'modest' ],
    [ 'a setting outlives a SET LOCAL TO DEFAULT',
        ['SET work_mem = 99; SET LOCAL work_mem TO DEFAULT; UPDATE goods SET id = id'], '',
        [q{SELECT current_setting('work_mem')}], '99kB' ],
    [ 'currval() and lastval() stay',
        [ q{SELECT setval('a', 10), setval('b', 20)}, q{SELECT nextval('b'), nextval('a')}, q{SELECT setval('b', 30)} ],
        '', [q{SELECT lastval(), currval('a'), currval('b')}], '11|11|30' ],
    [ 'also of an identity column, after a rollback',
        [ 'TRUNCATE numbered RESTART IDENTITY', 'INSERT INTO numbered SELECT; SELECT 1 / 0' ], '',
        ['SELECT lastval()'], '1; SELECT 1' ],
    [ 'unless they were discarded', [ q{SELECT nextval('a')}, 'DISCARD SEQUENCES' ], '', ['SELECT lastval()'],
        'ERROR 55000' ],
    [ 'a COPY may fail after a Parse without Sync',
        [ \(parse('', 'TABLE keyed') . message('H') . simple('COPY keyed FROM STDIN')),
            \(message('d', "1\n1\n") . message('c')) ], '', ['SELECT 7'], '7; SELECT 1' ],
    [ 'or in the extended protocol',
        [ \(extended('COPY keyed FROM STDIN') . sync), \(message('d', "1\n1\n") . message('c') . sync) ], '',
        ['SELECT 7'], '7; SELECT 1' ],
    [ 'DISCARD ALL ends the use of an unlogged table', [ 'TABLE staging', 'DISCARD ALL' ], '', ['SELECT 7'], '7;' ],
);

my @moving;
for my $case (@cases) {
    my ($name, $before, $change, $after, $part, @startup) = @$case;
    my ($direct, $routed, $split) =
        map { PgHaWire->new($_, @startup) } direct_port(), $router->port, $router->split_port;
    answers($_, @$before) for $direct, $routed, $split;
    $cluster->sql($primary, $change) if $change;
    my $expected = answers($direct, @$after);
    like($expected, qr/\Q$part\E/, "directly: $name");
    is(answers(reach_standby($split), @$after), $expected, "on the split port: $name");
    push @moving, [ $name, $routed, $after, $expected ];
}

{
    my (undef, $before, undef, $after) = @{ $cases[0] };
    like(answers(session(), @$before, @$after), qr/2.08e-322; INSERT/,
        'control: a backend that only gets the same Parse again stores another value');
}

# -- sessions that cannot move: the reason, the steps, and startup parameters
my @pinned = (
    [ unlogged_tables => ['INSERT INTO staging VALUES (1)'] ],
    [ unlogged_tables => [ 'COPY staging FROM STDIN', \(message('d', "1\n") . message('c')) ] ],
    [ unlogged_tables => ['INSERT INTO parted VALUES (1)'] ],
    [ unlogged_tables => ['CREATE UNLOGGED TABLE made AS SELECT 1'] ],
    [ unlogged_tables => [q{SELECT nextval('fleeting')}] ],
    [ random_seed => ['SELECT setseed(0.5)'] ],
    [ random_seed => ['SET seed = 0.5'] ],
    [ random_seed => [q{SELECT set_config('seed', '0.5', true)}] ],
    [ loaded_code => ['SELECT normal_rand(1, 0, 1)'] ],
    [ loaded_code => ['SELECT row_validator(1, 0, 1)'] ],
    [ loaded_code => [q{SELECT pg_truncate_visibility_map('goods')}] ],
    [ backup => [q{SELECT pg_backup_start('test', true)}] ],
    [ settings => ['SELECT public.replicate()'], user => 'shop' ],
    [ chained_transaction => ['BEGIN; SET work_mem = 99; COMMIT AND CHAIN; RESET work_mem'] ],
    [ prepared_statements => [ prepare('s', 'SELECT 1' . ' ' x 300_000), 'SELECT 1' ] ],
    [ login => [q{ALTER ROLE secretive PASSWORD 'secret'}], user => 'secretive', password => 'secret' ],
    [ login => [], user => 'banned' ],
);
sub client_pid { return unpack 'N', $_[0]{key}; }
for my $case (@pinned) {
    my ($reason, $steps, @startup) = @$case;
    answers(my $session = session(@startup), @$steps);
    @$case = ($reason, $session);
}
my @banned_readers = map { reach_standby(PgHaWire->new($router->split_port, user => 'banned')) } 1 .. 3;
$cluster->sql($primary, 'ALTER ROLE banned NOLOGIN');
my %reasons = split /[|\n]/, $cluster->sql($primary, q{SELECT pid, coalesce(reason_code, '-') FROM ha_routed_sessions});
is_deeply([ map { $reasons{ client_pid($_->[1]) } } @pinned, @moving ], [ (map { $_->[0] } @pinned), ('-') x @moving ],
    'ha_routed_sessions predicts which sessions move');

my ($unblocked, $leaving, $cancelled, $idle, $iterating, $held) = map { session() } 1 .. 6;
answers($unblocked, prepare('s', 'TABLE locked'), 'INSERT INTO locked DEFAULT VALUES');
my $tenant = session(user => 'shop')->must(q{SELECT public.enter_tenant(), nextval('public.ticket')});

# -- the switchover waits for a cursor
$iterating->must('DECLARE c CURSOR WITH HOLD FOR TABLE goods');
$idle->must(q{SET idle_session_timeout = '8s'});
my $operator = PgHaWire->new(direct_port())->put(simple('SELECT ha_switchover()'));
$cluster->until_true(60, 'a new transaction is held',
    sub { !($held->put(simple('TABLE goods'))->has_input(0.3) && $held->answer) || $operator->has_input(0) });
is(answers($iterating, 'FETCH c', 'TABLE goods', 'CLOSE c'),
    '1; FETCH 1; ready I / 1; SELECT 1; ready I / CLOSE CURSOR; ready I', 'a drain waits for a new cursor WITH HOLD');
$primary = $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
# Until the router knows the new primary, the old one answers what uses no table, such as SHOW.
is($iterating->value(q{SELECT current_setting('pg_ha.node_name') FROM goods}), $primary, 'and its session moves');

is(answers($_->[1], @{ $_->[2] }), $_->[3], "after a switchover: $_->[0]") for @moving;
for my $case (@pinned) {
    like($case->[1]->query('DELETE FROM goods WHERE id NOT IN (TABLE staging)'), qr/^FATAL (?:57P01|28...); closed$/,
        "a session with the reason $case->[0] ends");
}
is($cluster->sql($primary, 'SELECT count(*) FROM goods'), 1, 'none has acted on the empty unlogged table');
is($_->query('SELECT 1'), 'FATAL 28000; closed', 'a role that may not log in cannot continue to read')
    for @banned_readers;

{
    my $migration = PgHaWire->new(direct_port())->must('BEGIN', 'LOCK locked', 'ALTER SEQUENCE locked_v_seq CACHE 2');
    is($unblocked->value('SELECT 7'), 7, 'a move waits for no lock on what the request does not use');
}
is($unblocked->value(q{SELECT currval('locked_v_seq'), nextval('locked_v_seq') > 1}), '1|t',
    'nextval() does not repeat a restored value');
is($tenant->value(q{SELECT currval('public.ticket')}), 1, 'currval() moves for a user who may call nextval()');
is($tenant->query(q{SELECT currval('public.tenant')}), 'ERROR 55000; ready I',
    'a router without a key cannot set a currval() that the user may only read');

is($leaving->request(simple('INSERT INTO keyed VALUES (5)'), message('X')), 'INSERT 0 1; ready I',
    'a request before Terminate runs');
is($leaving->answer, 'closed', 'and then the session ends');

$cancelled->put(simple('SELECT pg_sleep(50)'));
$cluster->poll($primary, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, 'the query runs');
my $pid = client_pid($cancelled);
isnt(session(user => 'shop')->value("SELECT pg_cancel_backend($pid)"), 't', 'another role cannot cancel a query');
is(session()->request(extended('SELECT pg_cancel_backend($1)', $pid), sync), 't; SELECT 1; ready I',
    'pg_cancel_backend() accepts the process ID that the client was given');
is($cancelled->answer, 'ERROR 57014; ready I', 'and cancels its query');
$cluster->sql($primary, "SELECT pg_terminate_backend($pid)");
is($cancelled->answer, 'FATAL 57P01; closed', 'so does pg_terminate_backend()');
is($idle->answer, 'FATAL 57P05; closed', 'idle_session_timeout ends a session that has no backend');

# -- balancing makes a new connection before it breaks the old one
$cluster->wait_whole;
my ($used, $spare) = grep { $_ ne $primary } $cluster->names;
$cluster->wait_standby_of($_, $primary) for $used, $spare;

sub tag_spare {
    my ($tags) = @_;
    $cluster->sql($spare, $_) for "ALTER SYSTEM SET pg_ha.tags = '$tags'", 'SELECT pg_reload_conf()';
    return;
}
tag_spare('noloadbalance');
my @readers = map { PgHaWire->new($router->read_port, user => 'secretive', password => 'secret') } 1 .. 6;
my $port = $cluster->node($used)->{port};
sub reader_ports { return join ' ', map { $_->value('SHOW port') } @readers; }
$cluster->until_true(60, 'all readers are on one standby', sub { reader_ports() eq join ' ', ($port) x 6 });
$cluster->sql($primary, q{ALTER ROLE secretive PASSWORD 'secret'; INSERT INTO keyed VALUES (6)});
$cluster->poll($spare, 'SELECT count(*) FROM keyed WHERE v = 6', 1, 'the other standby has the new password');
tag_spare('');
$cluster->until_true(60, 'a reader is refused there',
    sub { reader_ports() && $cluster->log_text($spare) =~ /password authentication failed/ });
is(reader_ports(), join(' ', ($port) x 6), 'a session that cannot log in elsewhere stays on its standby');

done_testing();
