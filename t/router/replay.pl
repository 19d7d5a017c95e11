# SPDX-License-Identifier: PostgreSQL
#
# Open transactions under pg_ha.replay_transactions. All cases share one failover, and the router is stopped meanwhile,
# so that the test can change the new primary before the replays. A second failover interrupts a replay. The tables have
# no keys, so they show a row or a value that exists twice.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaManual;
use PgHaPool qw(enable_tls key_options);
use PgHaPsql;
use PgHaRouter;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(message simple parse run_prepared extended sync);
use Test::More;

my $cluster = PgHaCluster->new(settings => <<'END');
pg_ha.lease_duration = '2s'
pg_ha.min_sync_standbys = 1
pg_ha.key_lifetime = '1h'    # the keys wait for the setup of all other cases, and for two failovers
pg_ha.on_lost_transaction = error
max_connections = 150
max_prepared_transactions = 2
END
enable_tls($cluster);
$cluster->start_all;
my $primary = $cluster->wait_whole;
my $outside = $cluster->dir . '/outside';
$cluster->sql($primary, <<'END');
CREATE TABLE t (v text, client text DEFAULT current_setting('application_name'));
CREATE TABLE keyed (a smallint GENERATED ALWAYS AS IDENTITY, b bigserial, c uuid DEFAULT gen_random_uuid(),
    client text DEFAULT current_setting('application_name'));
CREATE TABLE changing AS SELECT 0 AS n;
CREATE TABLE steady AS SELECT 0 AS n;
CREATE TABLE gate ();
CREATE SEQUENCE descending INCREMENT -3 CACHE 5;
CREATE SEQUENCE cycling CYCLE;
CREATE SEQUENCE restarted;
CREATE SEQUENCE set_back;
CREATE SEQUENCE other;
CREATE SEQUENCE unreplicated;
CREATE SEQUENCE slow;
CREATE SEQUENCE prefetched;
CREATE SEQUENCE held;
CREATE UNLOGGED SEQUENCE volatile;
CREATE UNLOGGED TABLE relogged (id serial);
CREATE TABLE account AS SELECT 0 AS balance;
CREATE TABLE entry (id serial, balance int);
CREATE FUNCTION after_change(statement text) RETURNS void LANGUAGE plpgsql
    AS 'BEGIN IF (TABLE changing) > 0 THEN EXECUTE statement; END IF; EXCEPTION WHEN OTHERS THEN END'
END
$cluster->sql($primary, 'CREATE DATABASE original');
PgHaWire->new($cluster->node($primary)->{port}, database => 'original')
    ->must('CREATE TABLE copied (id serial)', 'INSERT INTO copied DEFAULT VALUES')->request(message('X'));
our @router_options;    # of t/pool/replay.pl
my $router = PgHaRouter->new($cluster, options => [ qw(--wait-timeout 60), @router_options ]);
my $hurried = PgHaRouter->new($cluster, options => [ qw(--wait-timeout 5), @router_options ]);
my $trusted = PgHaRouter->new($cluster, options => [ qw(--wait-timeout 60), key_options($cluster), @router_options ]);

sub session {
    my ($name, $mode, $via) = @_;
    return PgHaWire->new(($via // $router)->port, application_name => $name, 'pg_ha.replay_transactions' => $mode,
        from => PgHaWire::own_address());
}
sub insert { return "INSERT INTO t VALUES ($_[0])"; }
sub stored { return $cluster->sql($primary, "SELECT string_agg(v, ',' ORDER BY v) FROM t WHERE client = '$_[0]'"); }
sub rows_of { return $_[0] =~ s/; (?:INSERT 0|SELECT) \d+; ready .\z//r; }

# Takes SQL, a reference to messages, or a function. Returns the last answer.
sub converse {
    my ($session, @requests) = @_;
    return (map { !ref ? $session->query($_) : ref eq 'CODE' ? $_->($session) : $session->request($$_) } @requests)[-1];
}

sub fail_over {
    my ($change) = @_;
    my $old = $primary;
    kill 'STOP', map { $_->pid } $router, $hurried, $trusted;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $change->();
    kill 'CONT', map { $_->pid } $router, $hurried, $trusted;
    return $old;
}

my $committed = 'COMMIT; ready I';
my $differs = qr/different answer/;
my $add_keys = 'INSERT INTO keyed DEFAULT VALUES RETURNING a, b, c';
my $own_keys = q{SELECT a, b, c FROM keyed WHERE client = current_setting('application_name') ORDER BY a};
my @keys_in_function = (q{DO 'BEGIN INSERT INTO keyed DEFAULT VALUES; END'}, $own_keys);
my $copy_data = message('d', "1\n2\n") . message('c');
my $fetch = message('E', pack 'Z* N', 'p', 1) . sync;

# A case has its name, the requests before the failover and after it, and the stored values.
my @replayed = (
    [ 'only BEGIN', ['BEGIN'], [ insert(1) ], '1' ],
    (map { [ $_, [ "BEGIN ISOLATION LEVEL $_", 'TABLE steady', insert(1) ],
        [ insert(q{current_setting('transaction_isolation')}) ], "1,$_" ] }
        'read committed', 'repeatable read', 'serializable'),
    [ 'row locks', [ 'BEGIN', sub {
        $_[0]->request(simple('SELECT * FROM steady FOR SHARE; ' . insert(1)),
            simple('SELECT pg_sleep(600) FROM changing WHERE n = 0'));    # idle row locks would end the session
    } ], [ sub { $_[0]->answer } ], '1' ],
    [ 'values that the client has not seen', [ 'BEGIN', insert('(TABLE changing)'), insert('now() IS NULL') ], [],
        '1,false' ],
    [ 'a savepoint and an error', [ 'BEGIN', insert(1), 'SAVEPOINT s', insert(2), 'SELECT 1 / 0' ],
        [ 'ROLLBACK TO s', insert(3) ], '1,3' ],
    [ 'settings', [ q{SET app.x = 'a'}, 'BEGIN', insert(q{current_setting('app.x')}),
        insert(q{current_setting('app.y', true) IS NULL}), q{SET app.x = 'b'; SET app.y = 1; SET LOCAL TimeZone = 3} ],
        [ insert(q{current_setting('app.x')}), sub { $_[0]->query(insert($_[0]->parameter('TimeZone') =~ /03/)) } ],
        '1,a,b,true' ],
    [ 'PREPARE and DEALLOCATE', [ 'PREPARE s AS ' . insert(1), 'BEGIN', 'EXECUTE s', 'DEALLOCATE ALL',
        'PREPARE s AS ' . insert(2) ], ['EXECUTE s'], '1,2' ],
    [ 'Parse and Close', [ \(parse('begin', 'BEGIN') . parse('s', insert(1)) . parse('', insert(2)) . sync),
        \(run_prepared('begin') . run_prepared('s') . run_prepared('') . sync),
        \(message('C', "Ss\0") . parse('s', insert(3)) . parse('', insert(4)) . sync) ],
        [ \(run_prepared('s') . run_prepared('') . sync) ], '1,2,3,4' ],
    [ 'Parse and Flush', [ 'BEGIN', sub { $_[0]->put(parse('', insert(1)), message('H'))->next_message } ],
        [ \(run_prepared('') . sync) ], '1' ],
    [ 'a suspended portal', [ 'BEGIN', \(parse('', 'VALUES (1), (2), (3)') . message('B', "p" . "\0" x 8) . $fetch) ],
        [ sub { $_[0]->query(insert($_[0]->request($fetch) =~ /^(\d)/)) } ], '2' ],
    [ 'a cursor', [ 'BEGIN', insert('1), (2'), 'DECLARE c CURSOR FOR SELECT v FROM t WHERE client = $$a cursor$$',
        'FETCH c' ], ['DELETE FROM t WHERE CURRENT OF c'], '2' ],
    [ 'COPY', [ 'BEGIN', 'COPY t (v) FROM STDIN', \$copy_data, \(extended('COPY t (v) FROM STDIN') . sync),
        \($copy_data . sync) ], [], '1,1,2,2' ],
    [ 'a large answer and NOTIFY', [ 'BEGIN', q{SELECT repeat('x', 3000000)}, 'NOTIFY c', insert(1) ], [], '1' ],
);

# A case has its name, the setting, the requests after an INSERT, and the error's detail.
my @refused = (
    [ 'control: the setting is off', 'off', [], qr/^\z/ ],
    [ 'SET LOCAL turns it off', 'on', ['SET LOCAL pg_ha.replay_transactions = off'], qr/^\z/ ],
    [ 'a changed row', 'on', ['TABLE changing'], $differs ],
    [ 'a changed count', 'on', ['INSERT INTO t SELECT FROM changing WHERE n = 0'], $differs ],
    [ 'a changed notice', 'on', [q{DO 'BEGIN RAISE NOTICE ''%'', (TABLE changing); END'}], $differs ],
    [ 'a change in a large answer', 'on', [q{SELECT n || repeat('x', 3000000) FROM changing}], $differs ],
    [ 'an error that does not recur', 'on', [ 'SAVEPOINT s', 'SELECT 1 / n FROM changing', 'ROLLBACK TO s' ],
        $differs ],
    [ 'now()', 'keep_keys', [ $add_keys, 'SELECT now()' ], $differs ],
    [ 'an advisory lock', 'on', [ 'SAVEPOINT s', 'SELECT pg_try_advisory_xact_lock(1)', 'ROLLBACK TO s' ],
        qr/advisory lock/ ],
    [ 'LOCK TABLE', 'on', ['LOCK steady IN ACCESS SHARE MODE'], qr/LOCK TABLE/ ],
    (map { [ $_, 'on', ["SAVEPOINT s; WITH s AS (TABLE steady FOR SHARE $_) TABLE s; ROLLBACK TO s"], qr/$_/ ] }
        'SKIP LOCKED', 'NOWAIT'),
    [ 'an exported snapshot', 'on', ['SELECT pg_export_snapshot() IS NULL'], qr/snapshot/ ],
    [ 'setval()', 'on', [q{SELECT setval('other', 5)}], qr/setval/ ],
    [ 'over 1 MB', 'on', [ ('SELECT 1 -- ' . 'x' x 200_000) x 6 ], qr/are too large/ ],
    (map { [ "a replay that would $_", 'on', [ 'SAVEPOINT s', "DO 'BEGIN PERFORM 1 / n FROM changing; END'; $_",
        'ROLLBACK TO s' ], qr/also commits/ ] } 'COMMIT', 'PREPARE TRANSACTION $$p$$'),
    [ 'a replay that would write a file', 'on', ["SELECT after_change(\$\$COPY steady TO '$outside'\$\$)"],
        qr/outside the database/ ],
    [ 'a replay that would lock', 'on', [q{SELECT after_change('SELECT pg_advisory_lock(7)')}], qr/advisory lock/ ],
    [ 'control: keys without keep_keys', 'on', [$add_keys], $differs ],
    [ 'a UUID in a function, without a router key', 'keep_keys', \@keys_in_function, $differs ],
    [ 'a cycling sequence', 'keep_keys', [q{SELECT nextval('cycling')}], qr/sequence cycles/ ],
    map { [ "a sequence that is $_", 'keep_keys', ["SELECT nextval('$_')"], qr/or set back/ ] } qw(restarted set_back),
);

# A case has its name, and requests whose last answer has all its keys.
my @with_keys = (
    [ 'RETURNING', $add_keys ],
    [ 'the extended protocol', \(extended($add_keys) . sync) ],
    [ 'several rows', 'INSERT INTO keyed VALUES (DEFAULT, DEFAULT, DEFAULT), (DEFAULT, -1, gen_random_uuid())',
        'WITH i AS (INSERT INTO keyed SELECT FROM generate_series(1, 70)) SELECT', $own_keys ],
    [ 'currval() and a function', q{DO 'BEGIN INSERT INTO keyed (c) VALUES (NULL); END'},
        q{SELECT currval('keyed_a_seq'), lastval(), NULL} ],
    [ 'a descending sequence in a savepoint', 'SAVEPOINT s',
        (q{INSERT INTO keyed (b) VALUES (nextval('descending'))}) x 2, $own_keys ],
);

sub direct { return PgHaWire->new($cluster->node($primary)->{port}, @_); }
sub walsenders { return split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication'); }

# The standbys stall for longer than this client may be idle.
my $stalled = session('stalled', 'keep_keys');
my @senders = walsenders();
kill 'STOP', @senders;
$stalled->put(simple(q{BEGIN; SET LOCAL idle_in_transaction_session_timeout = 700; SELECT nextval('slow')}),
    simple('ROLLBACK'));
my $activity = q{SELECT state, wait_event FROM pg_stat_activity WHERE application_name = 'stalled'
    AND query ~ 'slow' AND clock_timestamp() > query_start + '1 s'};
$cluster->until_true(60, 'the client has waited', sub { $cluster->sql($primary, $activity) ne '' });
is($cluster->sql($primary, $activity), 'active|SyncRep', 'the wait for a reservation is visible');
kill 'CONT', @senders;
is($stalled->answer . ', ' . $stalled->answer, 'BEGIN; SET; 1; SELECT 1; ready T, ROLLBACK; ready I',
    'and it is no idle time');

# Each of these sequences has been copied, and no checkpoint follows.
$cluster->sql($primary, $_) for 'CREATE DATABASE copy TEMPLATE original', 'INSERT INTO relogged DEFAULT VALUES',
    'ALTER TABLE relogged SET LOGGED';

my (%session, %keys);
converse($session{ $_->[0] } = session($_->[0], 'on'), @{ $_->[1] }) for @replayed;
converse($session{ $_->[0] } = session(@$_[ 0, 1 ]), 'BEGIN', insert(1), @{ $_->[2] }) for @refused;
my $chained = session('chained', 'on')->must('BEGIN', insert(1), 'COMMIT AND CHAIN', insert(2));
my $chained_read = session('chained read', 'on')->must('BEGIN', 'TABLE steady', 'COMMIT AND CHAIN', insert(1));
my $unlogged = session('unlogged', 'on')->must('BEGIN', insert(q{nextval('volatile')}));
my ($blocked, $cancelled) = map { session($_, 'on')->must('BEGIN', insert(1), 'TABLE gate') } qw(blocked cancelled);
my $timed_out = PgHaWire->new($hurried->port, 'pg_ha.replay_transactions' => 'on')->must('BEGIN', 'TABLE gate');

# These clients have a part of their answers. The statement pauses only on the first primary.
my %partial = map { $_ => session("part of $_", 'on')->must('BEGIN', insert(1)) } qw(steady changing);
my $long = 'SELECT g, (TABLE %s), pg_sleep(CASE WHEN g = 9000 AND n = 0 THEN 99 END) '
    . 'FROM changing, generate_series(1, 9999) g';
$partial{$_}->put(simple(sprintf $long, $_))->has_input(60) for keys %partial;
my $listener = session('listener', 'on')->must('BEGIN');
$listener->put(simple(sprintf "LISTEN c; COMMIT; $long", 'steady'))->has_input(60);
for (@with_keys, [ 'twice', $add_keys ]) {
    my ($name, @requests) = @$_;
    $keys{$name} = rows_of(converse($session{$name} = session($name, 'keep_keys'), 'BEGIN', @requests));
}
$session{trusted} = session('trusted', 'keep_keys', $trusted);
$keys{trusted} = rows_of(converse($session{trusted}, 'BEGIN', @keys_in_function));
is($router->metric('pg_ha_router_unprotected_transactions_total{reason="skip_locked"}'), 2,
    'transactions without protection are counted before any failover');
session('pinned', 'on')->must('CREATE TEMP TABLE scratch ()', 'BEGIN', 'COMMIT');
is($router->metric('pg_ha_router_unprotected_transactions_total{reason="pinned"}'), 2,
    'also in a session that a temporary table or an unlogged sequence pins');

# One client has the account and its key. Behind another router, the second client waits for the account.
my $book = 'INSERT INTO entry (balance) TABLE account RETURNING id';
my $holder = session('holder', 'keep_keys')->must('BEGIN', 'UPDATE account SET balance = balance + 1', $book);
my $waiter = session('waiter', 'keep_keys', $trusted)->must('BEGIN');
$waiter->put(simple("UPDATE account SET balance = balance + 10; $book"));
$cluster->poll($primary, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, 'the second client waits');

my %database_of = (copied => 'copy', relogged => 'postgres');
my %of_copy = map {
    $_ => PgHaWire->new($router->port, database => $database_of{$_}, 'pg_ha.replay_transactions' => 'keep_keys')
        ->must("INSERT INTO $_ DEFAULT VALUES", 'BEGIN', "INSERT INTO $_ DEFAULT VALUES RETURNING id")
} keys %database_of;

# No standby gets what follows.
my $in_flight = session('in flight', 'on')->must('BEGIN', insert(1));
my ($hasty, $careful) = map { session($_, 'keep_keys')->must('BEGIN') } qw(hasty careful);
my %prefetching = (routed => session('prefetching', 'off'), direct => direct());
my $reserving = direct()->must(q{SELECT nextval('held')});
kill 'STOP', walsenders();
is($reserving->value(q{SELECT nextval('held')}), 2, 'control: a value that the standbys have reserved needs no wait');
$reserving->must('BEGIN', q{SELECT nextval('prefetched')});
$_->put(simple(q{SELECT nextval('prefetched')})) for values %prefetching;
ok(!$prefetching{$_}->has_input(0.3), "a $_ commit waits for another session's reservation") for sort keys %prefetching;
is($hasty->must('SET LOCAL synchronous_commit = local')->value(q{SELECT nextval('unreplicated')}), 1,
    'control: with synchronous_commit = local, a client gets a value that no standby has reserved');
$in_flight->put(simple('COMMIT'));
ok(!$careful->put(simple(q{SELECT nextval('unreplicated')}))->has_input(0.3), 'any other client waits for that');

my $gate;
my $old = fail_over(sub {
    $cluster->sql($primary, q{UPDATE changing SET n = 1; ALTER SEQUENCE restarted RESTART;
        SELECT setval('set_back', 1, false); INSERT INTO keyed (client) SELECT '' FROM generate_series(1, 200);
        SELECT nextval('restarted'), nextval('set_back'), nextval('unreplicated') FROM generate_series(1, 100)});
    direct(database => $database_of{$_})->must("INSERT INTO $_ SELECT FROM generate_series(1, 9)")
        for keys %database_of;
    $cluster->sql($primary, q{SELECT nextval('prefetched') FROM generate_series(1, 100)});
    $gate = direct()->must('BEGIN', 'LOCK gate');
    kill 'CONT', $trusted->pid;
    like($waiter->answer . $waiter->query('COMMIT'), qr/ready T$committed\z/, 'the second client gets the account');
});
$cluster->launch($old);
$cluster->poll($primary, q{SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'relation'}, 3,
    'idle transactions are replayed too');
$timed_out->put(simple('COMMIT'));

for (@replayed) {
    my ($name, undef, $requests, $rows) = @$_;
    is(converse($session{$name}, @$requests, 'COMMIT'), $committed, "$name: the transaction commits")
        and safety(is(stored($name), $rows, "$name: its rows exist once"));
}
for (@refused) {
    my ($name, undef, undef, $detail) = @$_;
    is($session{$name}->query('COMMIT'), 'ERROR 40001; ready I', "$name: the transaction fails");
    like($session{$name}->error('D'), $detail, "$name: the error has the reason");
    safety(is($session{$name}->value("SELECT count(*) FROM t WHERE client = '$name'"), 0, "$name: it has no rows"));
}
safety(ok(!-e $outside, 'no replay has written a file'));
$cluster->sql($primary, "SELECT after_change(\$\$COPY steady TO '$outside'\$\$)");
ok(-e $outside, 'control: outside a replay, the same call writes it');
is($cluster->sql($primary, 'SELECT count(*) FROM pg_prepared_xacts'), 0, 'no replay has prepared a transaction');
is($chained->query('COMMIT'), 'ERROR 40001; ready I', 'a transaction that began with a commit fails');
is($holder->query('COMMIT'), 'ERROR 40001; ready I', 'a transaction whose row another has taken keeps no key');
like($holder->error('D'), qr/kept in order, because another transaction/, 'the error has the reason');
is($chained_read->query('COMMIT'), $committed, 'unless that commit has written nothing');
is($unlogged->query('COMMIT'), 'FATAL 57P01; closed', 'a transaction that has used an unlogged sequence ends');
cmp_ok(rows_of($prefetching{routed}->answer), '>', 100, 'a value that no standby has reserved is drawn again');
for my $table (sort keys %of_copy) {
    is($of_copy{$table}->query('COMMIT'), $committed, "the key of the $table sequence is kept");
    safety(is($of_copy{$table}->value("SELECT count(*), count(DISTINCT id) FROM $table"), '12|12',
        'no ID is repeated'));
}
is($in_flight->answer, $committed, 'a COMMIT that no standby has received succeeds');
safety(is(stored($_), '1', "$_: the committed row exists once")) for 'chained', 'in flight';
ok($partial{steady}->answer eq join('', map { "$_|0|NULL; " } 1 .. 9999) . 'SELECT 9999; ready T',
    'an answer continues where it was interrupted');
is($partial{steady}->query('COMMIT'), $committed, 'and its transaction commits');
like($partial{changing}->answer, qr/\|0\|NULL; ERROR 40001; ready E\z/, 'unless its first part has changed');
like(substr($listener->answer, -40), qr/FATAL 57P01; closed\z/,
    'a LISTEN is not committed again, which would hide a gap');

sub check_keys {
    my ($name) = @_;
    is($session{$name}->query('COMMIT'), $committed, "keys, $name: the transaction commits")
        and safety(is($session{$name}->value($own_keys), $keys{$name}, "keys, $name: the returned keys are stored"));
    return;
}
check_keys($_->[0]) for @with_keys, ['trusted'];
safety(is($hasty->query('COMMIT'), 'ERROR 40001; ready I', 'a value that another session has drawn is not kept'));
like($hasty->error('D'), qr/lacks the WAL that has reserved/, 'the error has the reason');
cmp_ok(rows_of($careful->answer), '>', 100, 'the client that has waited gets a new value');
$keys{twice} .= '; ' . rows_of($session{twice}->query($add_keys));
is($router->metric('pg_ha_router_replays_total{outcome="kept_keys"}'), @with_keys + 3, 'replays are counted');

# -- replays that wait for a lock
is($timed_out->answer, 'ERROR 40001; ready I', 'a request waits for a replay only until --wait-timeout');
$cancelled->put(simple(insert(2)));
$cluster->until_true(60, 'the request is cancelled', sub { $cancelled->cancel; $cancelled->has_input(0.2) });
is($cancelled->answer, 'ERROR 57014; ready E', 'a request that waits for a replay can be cancelled');
is($cancelled->query('COMMIT'), 'ERROR 40001; ready I', 'its transaction cannot commit');
$cluster->wait_whole;
$cluster->wait_standby_of($old, $primary);
end_short_form();

# -- the read port
my ($reader, $standby);
$cluster->until_true(60, 'a standby answers', sub {
    $reader = PgHaWire->new($router->read_port, 'pg_ha.replay_transactions' => 'on');
    return ($standby = $reader->member) ne $primary;
});
$reader->must('BEGIN', 'DECLARE c CURSOR FOR VALUES (1), (2)', 'FETCH c');
$cluster->stop($standby, 'immediate');
is($reader->query('FETCH c'), '2; FETCH 1; ready T', 'a transaction of the read port continues on another server');
$cluster->start($standby);
$cluster->wait_standby_of($standby, $primary);
$cluster->wait_whole;

# -- a second failover, which also interrupts the two sessions of the manual's example
my ($turn_on, @example) = map { $_->{text} } map { PgHaManual::commands_of('docs/replay.md', $_) }
    'Transaction replay', 'Example';
$cluster->sql($primary, "CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app; $turn_on");
my ($with_key, $with_time) = map { PgHaPsql->new($cluster, $router->port, 'app') } 1, 2;
my $output = $with_key->type($example[0]);
$with_time->type("SET pg_ha.on_lost_transaction = disconnect;\n$example[2]");    # the default
fail_over(sub { });
$output .= $with_key->type($example[1]) . $with_time->type($example[3]);
$_->leave for $with_key, $with_time;
manual_shows('docs/replay.md', $_, $output) for qr/^CREATE TABLE/, qr/book/, qr/^FATAL/;
like($output, qr/^ +1\n.*^ +1 \| book\n/ms, 'the row of the example has the ID that its client has seen');
is($blocked->query('COMMIT'), $committed, 'a replay survives a second failover');
safety(is(stored('blocked'), '1', 'its row exists once'));
check_keys('twice');
safety(is($cluster->sql($primary, 'SELECT count(*) - count(DISTINCT a) FROM keyed'), 0, 'no identity exists twice'));
done_testing();
