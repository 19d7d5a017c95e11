# SPDX-License-Identifier: PostgreSQL
#
# Clients of a pool with one backend keep their own state, and see no other client's. State that cannot be shared keeps
# its backend for as long as it exists. Applications' habits work unchanged.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool qw(backends_of segments_to);
use PgHaWire qw(extended message parse run_prepared simple sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'],
    settings => "pg_ha.lease_duration = '10s'\nlog_line_prefix = '%m [%p] <%a> '\n");
$cluster->start_first;
my $direct = $cluster->node('london')->{port};
my $admin = PgHaWire->new($direct)->must(<<'END');
CREATE ROLE auditor; CREATE ROLE app LOGIN IN ROLE auditor;
CREATE EXTENSION dblink; GRANT EXECUTE ON FUNCTION dblink_connect_u(text, text) TO app;
GRANT ALL ON DATABASE postgres TO app; GRANT ALL ON SCHEMA public TO app;
CREATE TABLE documents AS SELECT unnest('{acme,zeta,auditor}'::text[]) AS tenant;
ALTER TABLE documents ENABLE ROW LEVEL SECURITY; GRANT SELECT ON documents TO PUBLIC;
CREATE POLICY own ON documents USING (tenant IN (current_setting('app.tenant', true), current_user));
SET LOCAL ROLE app;
CREATE TABLE t (id serial, v text); CREATE UNLOGGED TABLE staging (v int); CREATE TABLE commands (command text);
CREATE FUNCTION run(command text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE command; END';
CREATE FUNCTION run_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN EXECUTE NEW.command; RETURN NULL; END';
CREATE CONSTRAINT TRIGGER run AFTER INSERT ON commands INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION run_row();
CREATE SCHEMA whole CREATE TABLE price (v int); CREATE SCHEMA exact CREATE TABLE price (v numeric);
SET LOCAL check_function_bodies = off;
CREATE FUNCTION tenant() RETURNS text IMMUTABLE RETURN current_setting('app.tenant');
CREATE FUNCTION planned_tenant() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT tenant()); END';
CREATE FUNCTION typed() RETURNS text LANGUAGE plpgsql AS 'DECLARE x price.v%TYPE := 2.5; BEGIN RETURN x; END'
END
my $pool = PgHaPool->new($cluster, 1);

sub backends { return backends_of($cluster, 'london', 'app'); }
sub wait_for_sharing { return $cluster->until_true(60, "one backend is left ($_[0])", sub { backends() <= 1 }); }

# A step is a client's number, and SQL or a reference to messages. Without a request, the client disconnects.
sub play {
    my ($port, @steps) = @_;
    my (@clients, @answers);
    $admin->must('TRUNCATE t, staging RESTART IDENTITY');
    while (my ($number, $request) = splice @steps, 0, 2) {
        my $client = $clients[$number] //= PgHaWire->new($port, user => 'app');
        push @answers, "$number: " . $client->request(ref $request ? $$request : simple($request)) if $request;
        undef $clients[$number] if !$request;
    }
    @clients = ();
    $cluster->until_true(60, 'the advisory locks are released',
        sub { !$admin->value(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'}) });
    return \@answers;
}

sub as_directly {
    my ($what, @steps) = @_;
    my ($pooled, $expected) = map { play($_, @steps) } $pool->port, $direct;
    note("@$expected");
    return is_deeply($pooled, $expected, $what);
}

# -- sharing
{
    my @clients = map { $pool->client(application_name => "client$_") } 0 .. 9;
    $clients[$_]->must("SET app.tenant = $_", "PREPARE p AS SELECT $_", 'TABLE staging') for 0 .. 9;
    wait_for_sharing('ten clients with settings, statements and an unlogged table');
    my @backends = backends();
    is(join('', map { $_->value('SHOW app.tenant'), $_->value('EXECUTE p') } @clients), '00112233445566778899',
        'each client has its own setting and statement');
    is_deeply([backends], \@backends, 'on the same backend');
    $clients[3]->query('BEGIN; SELECT 1 / 0');
    is($admin->value(q{SELECT application_name FROM pg_stat_activity WHERE usename = 'app'}), 'client3',
        'pg_stat_activity shows the client that is being served');
    like($cluster->log_text('london'), qr/<client3> ERROR/, 'so does the log');
    $clients[3]->must('ROLLBACK');
    for my $case ([ 'the same client', @clients[ (3) x 100 ] ], [ 'a change of client', (@clients) x 10 ]) {
        my ($what, @turns) = @$case;
        my $before = segments_to($cluster, @backends);
        $_->must('EXECUTE p') for @turns;
        cmp_ok(segments_to($cluster, @backends) - $before, '<', 110, "$what needs no additional round trip");
    }
    is($pool->client(application_name => 'new')->value(q{SELECT current_setting('app.tenant', true)}), '',
        "a custom setting that only other clients have set is empty");
}

{
    my ($earlier, $loader) = $pool->clients(2);
    $earlier->must('SET plpgsql.typo = 1');
    $loader->must('SET plpgsql.typo2 = 1')->put(simple(q{DO 'BEGIN END'}));
    my @warnings;
    while ((my ($type, $body) = $loader->next_message) == 2) {
        last if $type eq 'Z';
        push @warnings, $body =~ /(plpgsql\.\w+)/ if $type eq 'N';
    }
    is("@warnings", 'plpgsql.typo2', 'a library warns a client only of its own unknown settings');
    like($pool->client->query('SET plpgsql.typo3 = 1'), qr/\b42602\b/, 'no client can set a new one afterwards');
    is($earlier->value('SHOW plpgsql.typo'), 1, 'but a client keeps the one that it has set before');
}

# -- each kind of state, made in each way
my %states = (
    q{SET app.tenant = 'acme'} => 'TABLE documents',
    'SET ROLE auditor' => 'TABLE documents',
    q{SELECT set_config('TimeZone', 'Asia/Tokyo', false)} => q{SELECT to_timestamp(0)},
    'SET default_transaction_read_only = on' => 'SHOW transaction_read_only',
    'PREPARE p AS SELECT 7' => 'EXECUTE p',
    'PREPARE q AS SELECT 7' => 'SELECT name FROM pg_prepared_statements',
    'INSERT INTO t DEFAULT VALUES' => 'SELECT lastval()',
    q{SELECT nextval('t_id_seq')} => q{SELECT currval('t_id_seq')},
    'CREATE TEMP TABLE scratch AS SELECT 7' => 'TABLE scratch',
    'SELECT pg_advisory_lock(1)' => 'SELECT pg_advisory_unlock(1)',
    'DECLARE held CURSOR WITH HOLD FOR SELECT 7' => 'FETCH held',
    'LISTEN news' => 'SELECT pg_listening_channels()',
    "SELECT dblink_connect_u('link', 'host=127.0.0.1 port=$direct')" => 'SELECT dblink_get_connections()',
);
my %ways = (directly => '%s', 'in a function' => 'SELECT run($$%s$$)',
    'in a deferred trigger' => 'INSERT INTO commands VALUES ($$%s$$)', 'in a failed transaction' => '%s; SELECT 1 / 0');
for my $state (sort keys %states) {
    for my $way (sort keys %ways) {
        my ($make, $read) = (sprintf($ways{$way}, $state), $states{$state});
        as_directly("$state, $way", 0, $make, 1, $read, 0, $read, 0, $make, 0, '', 1, $read, 2, $read);
    }
}

# -- each setting whose other values the server knows
for (split /; /, $admin->value(<<'END')) {
SELECT name, CASE vartype WHEN 'bool' THEN (setting = 'off')::text ELSE (array_remove(enumvals, setting))[1] END
FROM pg_settings WHERE context = 'user' AND vartype IN ('bool', 'enum') AND name !~ '^transaction_|^plpgsql'
END
    my ($name, $value) = split /\|/;
    as_directly("$name stays with its client", 0, "SET $name = '$value'", map { ($_, "SHOW $name") } 1, 0, 1);
}

# -- what survives DISCARD ALL
my ($first, $second) = map { $admin->value("SELECT random()$_") } ' FROM setseed(0.5)', '';
as_directly('a seed stays with its client, and ends with it', 0, 'SELECT setseed(0.5)', 1, "SELECT random() = $first",
    0, 'SELECT random()', 0, 'DISCARD ALL', 0, '', map { ($_, "SELECT random() = $second") } 1, 2);
my $temporary = 'CREATE TEMP TABLE once ON COMMIT DROP AS SELECT 1';
as_directly("temp_buffers is restored after another client's temporary table",
    0, 'SET temp_buffers = 200', 1, $temporary, 0, 'SHOW temp_buffers', 0, $temporary, 1, 'SHOW temp_buffers');
as_directly('and can be set after one', 1, $temporary, 0, 'SET temp_buffers = 300', 0, 'SHOW temp_buffers');
{
    my $fresh = PgHaPool->new($cluster, 1);
    my ($sized, $other) = $fresh->clients(2);
    my $backend = $sized->must('SET temp_buffers = 400')->value('SELECT pg_backend_pid()');
    $other->must($temporary);
    is($sized->value('SELECT pg_backend_pid()'), $backend, 'which costs the pool no backend');
    $fresh->stop;
}
as_directly("lastval() follows $_->[1] after two sequences have returned the same number",
    0, 'CREATE SEQUENCE one; CREATE SEQUENCE two', 0, 'SELECT ' . join(', ', map { "nextval('$_')" } qw(one two), @$_),
    1, 'SELECT', 0, q{SELECT setval('one', 7), lastval()}, 0, 'DROP SEQUENCE one, two')
    for [qw(one two)], [qw(two one)];
as_directly('PL/pgSQL resolves %TYPE by the search_path of each client', 0, 'SET search_path = whole',
    1, 'SET search_path = exact', map { ($_, 'SELECT public.typed()') } 0, 1, 0);
as_directly('also if a transaction sets it', map { ($_->[0], "SET LOCAL search_path = $_->[1]; SELECT public.typed()") }
    [ 0, 'whole' ], [ 1, 'exact' ]);
as_directly('and by the current schema for a new client', 0, 'CREATE TABLE price (v int)', 0, 'SELECT typed()',
    0, 'ALTER TABLE price ALTER v TYPE numeric', 1, 'SELECT typed()', 1, 'DROP TABLE price');
as_directly('no plan keeps a setting that its client has reset',
    map { ($_, "SET app.tenant = $_", $_, 'SELECT planned_tenant()', $_, 'RESET app.tenant') } 0, 1, 2);
as_directly('lastInsertId() returns the own row', (map { ($_, 'INSERT INTO t DEFAULT VALUES') } 0, 1),
    map { ($_, 'SELECT lastval()') } 0, 1, 2);
as_directly('also if the sequence has a CACHE', 0, 'CREATE SEQUENCE cached CACHE 20', 0, q{SELECT nextval('cached')},
    1, 'SELECT 1', 0, q{SELECT set_config('app.id', nextval('cached')::text, false) IS NULL}, 1, 'SELECT 1',
    0, q{SELECT current_setting('app.id')::bigint = lastval()}, 0, 'DROP SEQUENCE cached');
{
    my @clients = map { $pool->client(options => "-c work_mem=${_}MB")->must('SET work_mem = 99') } 2, 3;
    is(join(' ', map { $_->must('RESET ALL')->value('SHOW work_mem') } @clients), '2MB 3MB',
        'RESET returns to the own startup options');
    @clients = map { $pool->client(application_name => $_)->must('SET application_name = x') } qw(one two);
    is(join(' ', map { $_->must('RESET ALL')->value('SHOW application_name') } @clients), 'one two', 'and name');
}

# -- settings after the end of a transaction
sub prepare { return \(parse(@_) . message('D', "S$_[0]\0") . sync); }
sub execute { return \(run_prepared(@_) . sync); }
for my $name (qw(app.tenant search_path)) {
    my $read = "SELECT current_setting('$name')";
    as_directly("$name stays with its client after a SET LOCAL TO DEFAULT", (map { ($_, "RESET $name") } 0, 1),
        0, "BEGIN; SET $name = 'b'; SET LOCAL $name TO DEFAULT; INSERT INTO public.t DEFAULT VALUES; COMMIT",
        1, $read, 0, $read);
}
$admin->must('ALTER ROLE app NOINHERIT', 'CREATE SCHEMA private AUTHORIZATION auditor',
    'CREATE TEXT SEARCH CONFIGURATION private.words (COPY = simple)');
my $words = q{SET default_text_search_config = 'private.words'};
as_directly('a setting is restored as the role that has set it', 0, 'SET ROLE auditor', 0, $words,
    map { (1, 'SELECT 1', 0, $_) } 'SELECT get_current_ts_config()', 'RESET ROLE', 'SHOW default_text_search_config');
for my $change ('REVOKE temporary FROM app', 'DROP ROLE temporary') {
    $admin->must('DROP ROLE IF EXISTS temporary', 'CREATE ROLE temporary ROLE app');
    my ($client, $other) = $pool->clients(2);
    $client->must('SET ROLE temporary', 'SET work_mem = 99');
    $admin->must($change);
    my @answers = map { $other->must('SELECT 1'); $client->query($_) } 'SELECT 1', 'SHOW work_mem',
        'BEGIN; RESET ROLE; ROLLBACK; SELECT 1', 'RESET ROLE', q{SELECT user, current_setting('work_mem')};
    is_deeply(\@answers, [ ('ERROR 42501; ready I') x 2, 'BEGIN; RESET; ROLLBACK; ERROR 42501; ready I',
            'RESET; ready I', 'app|99kB; SELECT 1; ready I' ],
        "after $change, its session runs nothing as another role, and continues with RESET ROLE");
}
{
    $admin->must('CREATE ROLE temporary ROLE app');
    my ($during, $after, $other) = $pool->clients(3);
    $_->must('SET ROLE temporary') for $during, $after;
    $other->must('SELECT 1');
    $admin->must('REVOKE temporary FROM app');
    $during->query('SELECT 1');
    $admin->must('GRANT temporary TO app');
    is($after->value('SELECT user'), 'temporary', 'a role that is granted again is not lost');
}

# -- names and values in plans
$admin->must(<<'END');
CREATE FUNCTION audited() RETURNS int STABLE LANGUAGE sql AS 'SELECT 7';
REVOKE ALL ON FUNCTION audited FROM PUBLIC; GRANT EXECUTE ON FUNCTION audited TO auditor;
SET LOCAL ROLE app;
CREATE TABLE item AS SELECT generate_series(1, 100) AS i;
CREATE FUNCTION count_items() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM item); END';
CREATE FUNCTION fixed_time() RETURNS timestamptz LANGUAGE plpgsql AS $$BEGIN RETURN 'now'::timestamptz; END$$;
CREATE FUNCTION inlined() RETURNS timestamptz STABLE LANGUAGE sql AS $$SELECT 'now'::timestamptz$$;
CREATE FUNCTION inlined_time() RETURNS timestamptz LANGUAGE plpgsql AS 'BEGIN RETURN inlined(); END';
CREATE FUNCTION like_a_call(OUT at timestamptz) LANGUAGE plpgsql AS $$BEGIN at = 'now()'; END$$;
CREATE FUNCTION escaped() RETURNS timestamptz LANGUAGE plpgsql AS $$BEGIN RETURN E'\x6eow'::timestamptz; END$$;
CREATE FUNCTION in_range() RETURNS timestamptz LANGUAGE plpgsql AS $$BEGIN RETURN lower('[now,)'::tstzrange); END$$;
CREATE FUNCTION midnight() RETURNS timestamptz LANGUAGE plpgsql AS $$BEGIN RETURN '2000-01-01'::timestamptz; END$$;
CREATE FUNCTION version_of() RETURNS int RETURN 1; CREATE SCHEMA patch;
CREATE FUNCTION calls_version() RETURNS int LANGUAGE plpgsql SET search_path = patch, public
    AS 'BEGIN RETURN version_of(); END'
END
$admin->must(<<'END');
CREATE FUNCTION setting(text) RETURNS text IMMUTABLE LANGUAGE internal AS 'show_config_by_name';
CREATE FUNCTION planned_setting() RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN setting('app.tenant'); END$$
END
as_directly('no plan keeps a setting through an alias of a built-in function',
    (map { ($_, "SET app.tenant = $_") } 0, 1), map { ($_, 'SELECT planned_setting()') } 0, 1, 0, 1);
my @has_temporary_schema = (2, $temporary);
my $hide = 'CREATE TEMP TABLE item ON COMMIT DROP AS SELECT 1 AS i';
as_directly('a prepared DELETE finds the temporary table', @has_temporary_schema,
    0, prepare(s => 'DELETE FROM item WHERE i <= $1'), 0, "BEGIN; $hide", 0, execute('s', 100), 0, 'COMMIT',
    0, 'SELECT count(*) FROM public.item');
as_directly('so does PL/pgSQL', @has_temporary_schema, 0, 'SELECT count_items()', 0, "$hide; SELECT count_items()");
my $insert_item = prepare(s => 'INSERT INTO item VALUES (0)');
as_directly("an INSERT does not use another client's plan for the real table", @has_temporary_schema,
    0, "BEGIN; $hide", 0, $insert_item, 0, 'COMMIT', 1, $insert_item,
    0, "BEGIN; $hide", 0, execute('s'), 0, 'SELECT count(*) FROM item', 0, 'COMMIT');
as_directly("'now' in $_ is no earlier client's time", 0, "SELECT $_() = now()", 1, "SELECT $_() = now()")
    for qw(fixed_time inlined_time like_a_call escaped in_range);
my @timed = $pool->clients(2);
$_->request(parse(s => q{SELECT 'now()'::timestamptz = now()}), sync) for @timed;
is($_->request(run_prepared('s'), sync), 't; SELECT 1; ready I', 'nor in a shared prepared statement')
    for splice @timed;
as_directly('a literal in PL/pgSQL has the time zone of its first call', 0, 'SELECT midnight()',
    1, q{SET LOCAL TimeZone = 'Asia/Tokyo'; SELECT midnight()}, 2, 'SELECT midnight()');
as_directly('a new client calls a function that hides an older one', 0, 'SELECT calls_version()',
    0, 'CREATE FUNCTION patch.version_of() RETURNS int RETURN 2', 1, 'SELECT calls_version()',
    1, 'DROP FUNCTION patch.version_of');
as_directly("no plan lends a role's privilege on a function", (map { ($_, 'PREPARE s AS SELECT audited()') } 1, 0),
    0, 'SET LOCAL ROLE auditor; EXECUTE s', 1, 'EXECUTE s');
$admin->must(<<'END');
CREATE FUNCTION is_audited(int) RETURNS boolean STABLE LANGUAGE sql AS 'SELECT $1 > 0';
REVOKE ALL ON FUNCTION is_audited FROM PUBLIC; GRANT EXECUTE ON FUNCTION is_audited TO auditor;
CREATE DOMAIN checked AS int CHECK (is_audited(VALUE));
CREATE FUNCTION calls_audited() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN audited(); END';
CREATE FUNCTION midnight_in(zone text, divisor int) RETURNS numeric LANGUAGE plpgsql AS $$BEGIN
    IF zone <> '' THEN zone := set_config('TimeZone', zone, true); END IF;
    RETURN extract(epoch FROM '2000-01-01'::timestamptz) / divisor;
END$$
END
as_directly('nor does the constraint of a domain', 0, 'SET LOCAL ROLE auditor; SELECT 1::checked',
    1, 'SELECT 1::checked');
$admin->must(<<'END');
CREATE FUNCTION quota() RETURNS int STABLE RETURN 10; CREATE FUNCTION patch.quota() RETURNS int STABLE RETURN 100;
CREATE FUNCTION fits(int) RETURNS boolean STABLE LANGUAGE sql AS 'SELECT $1 < quota()';
CREATE DOMAIN limited AS int CHECK (fits(VALUE));
CREATE FUNCTION patched() RETURNS int LANGUAGE sql SET search_path = patch, public AS 'SELECT 50::limited'
END
as_directly("a constraint has no other client's search path with $_", (0, $_, 1, 'SELECT 50::limited') x 2)
    for 'SET LOCAL search_path = patch, public; SELECT 50::limited', 'SELECT patched()';
as_directly('no function keeps a privilege after a change of the role in its statement',
    (map { ($_, 'SET ROLE auditor') } 0, 1),
    0, 'SELECT calls_audited()', 1, q{SELECT set_config('role', 'none', true), calls_audited()});
as_directly('a function that sets the time zone gets its own literals', 0, q{SELECT midnight_in('', 1)},
    1, q{SELECT midnight_in('Asia/Tokyo', 1)}, 2, q{SELECT midnight_in('', 1)});
as_directly('and leaves none behind if it fails', 0, 'DISCARD PLANS', 0, q{SELECT midnight_in('Asia/Tokyo', 0)},
    1, q{SELECT midnight_in('', 1)});
as_directly('a statement that sets search_path and calls a function gets its own types',
    map { ($_->[0], "SELECT set_config('search_path', '$_->[1]', true), public.typed()") }
        [ 0, 'whole' ], [ 1, 'exact' ]);
as_directly('a temporary object that names its schema by number stays with its client', 0, $temporary,
    0, q{SELECT run(format('CREATE DOMAIN %s.own AS int', pg_my_temp_schema()::regnamespace))},
    map { ($_, 'SELECT 1::own') } 1, 0);

# -- drivers
as_directly("statement '$_' is each client's own", 0, prepare($_, 'SELECT 1'), 1, prepare($_, 'SELECT 2'),
    0, execute($_), 1, execute($_), 2, execute($_), 0, \(message('C', "S$_\0") . sync), 1, execute($_), 0, execute($_))
    for '', 's';
as_directly('a statement cache recovers from a new column', 0, 'INSERT INTO t DEFAULT VALUES',
    (map { ($_, prepare(s => 'TABLE t'), $_, execute('s')) } 0, 1), 2, 'ALTER TABLE t ADD extra int', 0, execute('s'),
    0, 'DEALLOCATE s', 0, prepare(s => 'TABLE t'), 0, execute('s'), 1, execute('s'), 2, 'ALTER TABLE t DROP extra');
as_directly('equal texts keep the meaning of their literals', 0, 'SET DateStyle = DMY',
    (map { ($_, prepare(s => q{SELECT '1/2/2000'::date})) } 0, 1), map { ($_, execute('s')) } 0, 1, 0);
my $date = prepare(s => q{SELECT '1/2/2000'::date});
as_directly('also if the settings are equal by now', 0, 'SET DateStyle = DMY', 0, $date, 1, $date,
    1, 'SET DateStyle = DMY', 0, execute('s'));
for my $scope ([ 'BEGIN; SET LOCAL', 'COMMIT' ], [ 'SET', 'RESET ALL' ]) {
    my ($begin, $end) = @$scope;
    my $time = prepare(s => q{SELECT extract(epoch FROM '1/2/2000'::timestamptz)});
    as_directly("and under $begin $_", 0, "$begin $_", 0, $time, 0, $end, 1, $time,
        (1, execute('s'), 0, "$begin $_", 0, execute('s'), 0, $end) x 3)
        for 'DateStyle = DMY', q{TimeZone = 'Asia/Tokyo'};
}
as_directly('a large unnamed statement outlasts its Sync', 0, prepare('', 'SELECT 1 --' . 'x' x 300_000), 1, 'SELECT 2',
    0, execute(''));
{
    my ($client, $other) = $pool->clients(2);
    my $fetch = message('E', pack 'Z* N', 'p', 1);
    my $portal = parse('', 'VALUES (1), (2)') . message('B', pack 'Z* Z* n3', 'p', '', 0, 0, 0) . $fetch;
    for my $case (
        [ 'COPY', simple('COPY t (v) FROM STDIN'), message('d', "x\n") . message('c'), 'copy', 'COPY 1; ready I' ],
        [ 'a suspended portal', $portal . message('H'), $fetch . sync, '1; s; 2; s; ready I' ],
        [ 'a pipeline', extended('SELECT 1') . sync . extended('SELECT 2'), sync,
            map { "$_; SELECT 1; ready I" } 1, 2 ],
    ) {
        my ($what, $start, $end, @answers) = @$case;
        $client->put($start)->has_input(60);
        $other->put(simple('SELECT 7'));
        $pool->wait_queued(1);
        $client->put($end);
        is_deeply([ map { $client->answer } @answers ], \@answers, "$what keeps its backend until its end");
        is($other->answer, '7; SELECT 1; ready I', 'then the next client is served');
    }
}

# -- pinned sessions leave the pool's backend to the others, and share again afterwards
$pool->stop;
$pool = PgHaPool->new($cluster, 1);
{
    my ($migration, $listener, $report, $job, $worker) = $pool->clients(5);
    $migration->must('SELECT pg_advisory_lock(1)');
    $listener->must('LISTEN news');
    $report->must('DECLARE held CURSOR WITH HOLD FOR SELECT 1');
    $job->must('CREATE TEMP TABLE scratch ()');
    is($worker->must('CREATE INDEX CONCURRENTLY ON t (v)')->value('SELECT pg_try_advisory_lock(1)'), 'f',
        'a migration locks on one connection, and works on another');
    $worker->must(q{NOTIFY news, 'hello'});
    like(join('', $listener->next_message), qr/^A.{4}news\0hello\0/s, 'an idle listener gets its notification');
    my @dumps = map { $cluster->must_run("$cluster->{bindir}/pg_dump", qw(-h 127.0.0.1 -U app -t t postgres -p), $_) }
        $pool->port, $direct;
    s/^\\(?:un)?restrict .*//mg for @dumps;
    is($dumps[0], $dumps[1], 'pg_dump has the same output');
    is($worker->value('SHOW search_path'), '"$user", public', 'and leaves no setting behind');
    $migration->must('SELECT pg_advisory_unlock(1)');
    $listener->must('UNLISTEN *');
    $report->must('CLOSE held');
    $job->must('DROP TABLE scratch');
    wait_for_sharing('the state is gone');
}

# -- clients that disappear
my $insert = q{INSERT INTO t (v) VALUES ('unfinished')};
my %unfinished = ('in a transaction' => simple("BEGIN; LOCK t; $insert"),
    'in a failed one' => simple('BEGIN; SELECT x'),
    'before its Sync' => extended($insert) . message('H'),
    'in a COPY' => simple('COPY t (v) FROM STDIN') . message('d', "unfinished\n"),
    'inside a message' => simple('SELECT 1') . substr(simple($insert), 0, 20),
    'inside a long answer' => simple('SELECT generate_series(1, 5000000)'));
for my $where (sort keys %unfinished) {
    $pool->client->put($unfinished{$where})->has_input(60);
    is($pool->client->query(q{SELECT count(*) FROM t WHERE v = 'unfinished'}), '0; SELECT 1; ready I',
        "a client that disconnects $where leaves nothing behind");
}
{
    my $client = $pool->client->must(q{SET app.tenant = 'zeta'});
    $admin->must(q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'app'});
    is($client->value('TABLE documents'), 'zeta', 'the end of an idle backend ends no client');
}

# -- a borrowed backend closes, because the role has changed since its login
{
    my $client = $pool->client->must('INSERT INTO staging VALUES (7)');
    $admin->must('ALTER ROLE app SUPERUSER',
        q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'app'});
    my $superuser = $pool->client->must('SELECT 1');
    $admin->must('ALTER ROLE app NOSUPERUSER');
    my $logged = $cluster->log_size('london');
    like($client->query('SELECT v FROM staging WHERE v = 7'), qr/7/, 'a client with an unlogged table continues');
    like($cluster->log_text('london', $logged), qr/closing a backend that has logged in before/, 'on another backend');
}

done_testing();
