# SPDX-License-Identifier: PostgreSQL
#
# One connection idles in a transaction with an advisory or table lock, while others work under that lock, as Flyway
# and Ecto do. A switchover carries the transaction or is refused, and any other change of primary ends its session.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaManual ();
use PgHaRouter;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(extended message own_address parse run_prepared simple sync);
use Test::More;

my ($cluster, $ctl, $router, $pool, $primary);
my $ended = 'FATAL 57P01; closed';
my $refused = 'ERROR HA008; ready I';
my $committed = 'COMMIT; ready I';

sub session { return PgHaWire->new($router->port, from => own_address())->must(@_); }
sub pooled { return PgHaWire->new($pool->port, from => own_address())->must(@_); }
sub direct { return PgHaWire->new($cluster->node($primary)->{port})->must(@_); }
sub elsewhere { return PgHaWire->new($cluster->node($primary)->{port}, database => 'template1')->must(@_); }
sub documented { return map { $_->{text} } PgHaManual::commands_of(@_); }
sub others { return grep { $_ ne $primary } $cluster->names; }
sub with_row { return ('BEGIN', "SELECT FROM guard WHERE id = $_[0] FOR UPDATE"); }
sub sleep_here { return "SELECT pg_sleep(600) WHERE current_setting('pg_ha.node_name') = '$primary'"; }
sub with_lock { return ('BEGIN', "SELECT pg_advisory_xact_lock($_[0])"); }

sub wait_for_standbys {
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for others();
    $cluster->poll($primary, 'SELECT obstacle IS NULL FROM ha_switchover_check()', 't', 'a switchover can begin');
    return;
}

sub start_cluster {
    $cluster = PgHaCluster->new(@_, settings => "pg_ha.lease_duration = '4s'\npg_ha.min_sync_standbys = 1\n"
            . "max_connections = 60\npg_ha.reclaim_timeout = '5min'\npg_ha.lock_holder_timeout = 0\n"
            . "pg_ha.drain_timeout = '2s'\npg_ha.on_lost_transaction = error\n");
    $cluster->start_all;
    wait_for_standbys();
    direct('CREATE ROLE slow LOGIN', 'CREATE ROLE app', 'CREATE SEQUENCE s', 'CREATE TABLE versions (v int)',
        'CREATE TABLE counter (n int)', 'CREATE TABLE whole ()', 'CREATE TABLE t (v int PRIMARY KEY)',
        'CREATE TABLE guard AS SELECT generate_series(1, 9) AS id', 'ALTER TABLE guard ADD PRIMARY KEY (id)',
        'CREATE TABLE child (id int REFERENCES guard)', 'CREATE SEQUENCE cached', q{SELECT nextval('cached')},
        'GRANT ALL ON versions, counter, whole, t TO PUBLIC');
    $router = PgHaRouter->new($cluster, split => 1, options => [qw(--wait-timeout 120)]);
    $ctl = PgHaCtl->new($cluster);
    return;
}

sub switch_over {
    $cluster->switch_over($primary, @_);
    $primary = $cluster->wait_primary(others());
    return;
}

sub wait_event {
    my ($event, $count) = @_;
    my $sql = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$event' AND backend_type = 'client backend'";
    $cluster->poll($primary, $sql, $count, "$count backends wait for $event");
    return;
}

# Waits until the view lists so many holders that a switchover would carry, and so many that it would not.
sub wait_for_holders {
    return $cluster->poll($primary, q{SELECT count(*) FILTER (WHERE survives_switchover) || ' ' ||
        count(*) FILTER (WHERE NOT survives_switchover) FROM ha_routed_sessions
        WHERE reason_code = 'transaction_locks' AND NOT can_move}, "@_", "the view lists the holders (@_)");
}

sub wait_for_obstacle {
    return $cluster->poll($primary, q{SELECT obstacle LIKE '%holds locks%' FROM ha_switchover_check()}, 't',
        'the check names a holder');
}

# Its router cannot log it in again until admit_slow_session().
sub slow_session {
    my $session = PgHaWire->new($router->port, user => 'slow')->must(@_);
    direct('ALTER ROLE slow CONNECTION LIMIT 0');
    return $session;
}
sub admit_slow_session { return elsewhere('ALTER ROLE slow CONNECTION LIMIT -1'); }
my @slow_locks = (with_lock(9), 'LOCK counter IN EXCLUSIVE MODE', 'TABLE t');

start_cluster();
$pool = PgHaRouter->new($cluster, options => [qw(--wait-timeout 120 --pool-mode transaction --pool-size 6)]);

# -- what a switchover cannot carry
sub reason_of {
    my $holder = session(with_lock(1), @_);
    my $reason = direct()->value(q{SELECT reason FROM ha_routed_sessions WHERE NOT survives_switchover});
    $holder->must('ROLLBACK', 'DISCARD ALL');
    return $reason;
}
my %obstacles = (
    'has written' => [ 'INSERT INTO t VALUES (1)', 'SELECT FROM guard FOR SHARE', 'SELECT pg_current_xact_id()',
        'LOCK whole; INSERT INTO whole DEFAULT VALUES', 'LOCK whole; SELECT ha_transaction_token()', 'LOCK whole',
        q{LOCK whole; SELECT nextval('s')}, 'LOCK whole; SELECT txid_current()' ],
    'a savepoint' => ['SAVEPOINT s'],
    'an open cursor' => ['DECLARE c CURSOR FOR SELECT 1'],
    'done more' => [ 'NOTIFY c', q{SELECT pg_notify('c', '')}, 'LISTEN c', 'SET CONSTRAINTS ALL DEFERRED',
        'SELECT pg_export_snapshot()', 'LOCK pg_am IN SHARE MODE', q{SELECT nextval('cached')},
        'SET work_mem = 100; SET LOCAL work_mem = 200' ],
    'too many' => ['SELECT count(pg_advisory_xact_lock(n)) FROM generate_series(100, 1100) n'],
    'session cannot move' => ['SELECT setseed(0)'],
);
for my $obstacle (sort keys %obstacles) {
    like(reason_of($_), qr/cannot carry them: .*$obstacle/, "not carried: $_") for @{ $obstacles{$obstacle} };
}
my @no_holders = (session('BEGIN', 'SAVEPOINT s', 'LOCK t IN SHARE MODE', 'ROLLBACK TO s', 'TABLE t'),
    session('BEGIN', 'LOCK t IN ACCESS SHARE MODE'), session('BEGIN', 'INSERT INTO t VALUES (1)'),
    session(with_lock(1), 'COMMIT AND CHAIN'), direct(with_lock(2)),
    session('BEGIN', 'SELECT pg_try_advisory_xact_lock(2)'));
is(direct()->value('SELECT count(*) FROM ha_routed_sessions WHERE NOT can_move'), 0,
    'a transaction without such locks is no holder');
$_->must('ROLLBACK') for splice @no_holders;

# -- row locks
@no_holders = (session(with_row(0)), session('BEGIN', 'INSERT INTO child VALUES (9)'),
    session('BEGIN', 'UPDATE guard SET id = id WHERE id = 8'),
    session('BEGIN', 'SAVEPOINT s', with_row(7), 'ROLLBACK TO s'));
my ($keycloak, $pinging, $working) = (pooled(with_row(1)), session(with_row(2)), session(with_row(3)));
my $count_holders = 'SELECT count(*) FROM ha_routed_sessions WHERE NOT can_move';
$cluster->until_true(60, 'idle row locks make a holder, also with pings',
    sub { $pinging->must('', 'SELECT 1', 'TABLE pg_am') && $working->must('TABLE t')->value($count_holders) >= 2 });
is($working->must('TABLE t')->value($count_holders), 2, 'those of a working transaction and implicit ones do not');
wait_for_holders(0, 3);
my $obstacle = 'SELECT obstacle FROM ha_switchover_check()';
is(direct()->value($obstacle), 'NULL', 'idle row locks refuse no switchover');
$pinging->must('SELECT pg_advisory_xact_lock(2)');
safety(is(direct()->query('SELECT ha_switchover()'), $refused, 'but they hide no advisory lock'));
$_->must('ROLLBACK') for splice(@no_holders), $pinging;

# -- a job queue, a daemon whose role is exempt, and a pinned listener
direct('CREATE ROLE daemon LOGIN', documented('docs/router.md', 'When a switchover waits'),
    'CREATE UNLOGGED TABLE workers ()');
my @daemon = ('BEGIN', 'SAVEPOINT s', 'SELECT pg_advisory_xact_lock(5)');
my ($daemon, $carried) =
    map { PgHaWire->new($router->port, user => 'daemon', from => own_address())->must(@$_) } \@daemon, [ with_lock(6) ];
my $migration = session(with_lock(4), 'SAVEPOINT s');
my $minion = session('LISTEN jobs', 'TABLE workers');
wait_for_obstacle();
like(direct()->value($obstacle), qr/user "postgres"/, 'the exemption of one role does not apply to another');
$migration->must('ROLLBACK');
$ctl->says(0, qr/\A(?=.* daemon .*without a wait)(?=.*used an unlogged table)(?!.*It listens)/s,
    'the dry run names the sessions that would end, with the true reasons',
    qw(switchover --dry-run -d), $ctl->conninfo);
$ctl->says(0, qr/\A(?!.*waits).*is the primary/s, 'neither makes a switchover wait', qw(switchover -d), $ctl->conninfo);
safety(is($_->answer, $ended, 'a session ends with its lock')) for $keycloak, $working, $daemon;
is($carried->query('COMMIT'), $committed, 'an exempt holder is still carried if it can be');
is($minion->answer, $ended, 'a pinned session ends');
like($minion->error('D'), qr/unlogged table/, 'for the state that no switchover carries');
$ctl->says(0, qr/--end-lock-holders.*--accept-slot-loss/s, "pg_hactl @$_ has the switchover's options", @$_, '--help')
    for ['switchover'], ['drill'], ['leave'], ['restart'], ['site'], [qw(backup setup)];
wait_for_standbys();

# -- a switchover waits for the row locks that it finds, but not for later ones
{
    my $count_row_locks = q{SELECT count(*) FROM ha_routed_sessions WHERE reason_code = 'transaction_locks'};
    my $payment = session(with_row(1));
    $cluster->poll($primary, $count_row_locks, 1, 'a payment idles with a row lock');
    my $operator = direct(q{SET pg_ha.lock_holder_timeout = '4min'})->put(simple('SELECT ha_switchover()'));
    $cluster->until_true(60, 'the switchover answers', sub { $operator->has_input(1) });
    my $job = session(with_row(2));
    $cluster->poll($primary, $count_row_locks, 2, 'a job takes another row lock meanwhile');
    is($payment->query('COMMIT'), $committed, 'the payment commits');
    $primary = $cluster->wait_primary(others());
    is($job->answer, $ended, 'the switchover has not waited for the job');
    wait_for_standbys();

    my ($forgotten, $migrating) = (session(with_row(1)), session(with_lock(4), 'SAVEPOINT s'));
    $cluster->poll($primary, $count_row_locks, 2, 'a row lock and a migration idle');
    my $log = $cluster->log_size($primary);
    $operator = direct(q{SET pg_ha.lock_holder_timeout = '5s'}, 'SET log_min_messages = notice');
    $operator->put(simple('SELECT ha_switchover()'));
    $cluster->wait_log($primary, qr/NOTICE: .*waits, because .* cannot carry/,
        'after the wait for row locks, the migration gets a wait of its own', $log, 20);
    $migrating->query('ROLLBACK');
    $primary = $cluster->wait_primary(others());
    wait_for_standbys();
}

# -- a refusal
my $listener = session('LISTEN news', 'SELECT pg_advisory_lock(3)');
my $flyway = session('BEGIN', 'SELECT pg_try_advisory_xact_lock(42)', 'TABLE versions');
my $blocker = pooled('SET application_name = migrator', 'BEGIN ISOLATION LEVEL REPEATABLE READ',
    'LOCK versions IN ROW SHARE MODE', 'TABLE versions');
sub backends { return join ' ', map { $_->value('SELECT pg_backend_pid()') } $listener, $flyway, $blocker; }
my ($backends, $operator) = (backends(), direct());
my $blocker_pid = (split / /, $backends)[2];
like($operator->query('SELECT ha_switchover()'), qr/\Q$refused\E\z/, 'a switchover is refused');
like($operator->error('M'), qr/process $blocker_pid \(user "postgres", .* "migrator"\).* snapshot/, 'with the holder');
is(backends(), $backends, 'and each session keeps its backend');
wait_for_obstacle();
wait_for_holders(1, 1);
my @all = ('-d', $ctl->conninfo);
$ctl->says(1, qr/would keep their locks.*: 1\n.*cannot move: 1\n.* $blocker_pid .*would be refused/s,
    'the dry run lists both holders', qw(switchover --dry-run), @all);
my $forecast = decode_json($ctl->says(0, qr/^\{/, 'with the override it succeeds',
    qw(switchover --dry-run --json --end-lock-holders), @all));
is_deeply({ map { ($_->{application} => $_->{carried} ? 1 : 0) } @{ $forecast->{lock_holders} } },
    { '' => 1, migrator => 0 }, 'and has them as JSON');
$ctl->says(1, qr/process $blocker_pid .*--end-lock-holders/s, "pg_hactl $_->[0] is refused", @$_, @all)
    for ['switchover'], ['drill'];
my $relay = PgHaWire->new($cluster->node((others())[0])->{port});
is($relay->query('SELECT ha_request_switchover()'), $refused, 'so is a request through a standby');
like($relay->error('M'), qr/process \d+ .* holds locks/, 'with a holder');

# -- a switchover that waits, and then carries the other holders
my $ecto = pooled('BEGIN', 'LOCK TABLE versions IN SHARE UPDATE EXCLUSIVE MODE');
$ecto->request(extended('TABLE versions'), sync);
$ecto->request(parse('', q{SELECT 'unnamed'}), sync);
my $detailed = session('LISTEN news', 'SELECT pg_advisory_lock(7)', q{SET app.kept = 'old'}, 'SET work_mem = 100',
    'BEGIN READ ONLY', 'SELECT pg_advisory_xact_lock_shared(7), pg_advisory_xact_lock(1, 2)', 'SET LOCAL TimeZone = 3',
    q{SELECT set_config('app.kept', 'new', false)}, 'RESET work_mem', 'SET ROLE app');
my $state = q{SELECT now(), current_user, current_setting('app.kept'), current_setting('work_mem'),
    current_setting('transaction_read_only')};
my $state_before = $detailed->value($state);
my $undone = session(with_lock(8), q{SET work_mem = 100});
my $without_snapshot = session('BEGIN ISOLATION LEVEL SERIALIZABLE', 'LOCK t IN ROW SHARE MODE');
my $on_split_port = PgHaWire->new($router->split_port)->must(with_lock(10));
my $slow = slow_session(@slow_locks);
my $worker = session();
my $sleeper = session(with_lock(12))->put(extended('SET LOCAL statement_timeout = 0'), extended(sleep_here()), sync);
wait_event('PgSleep', 1);
my $second_ecto = session('BEGIN')->put(simple('LOCK TABLE versions IN SHARE UPDATE EXCLUSIVE MODE'));
my $inserter = direct('BEGIN', 'TABLE t')->put(simple('INSERT INTO counter VALUES (-1); COMMIT'));
my $routed_inserter = session()->put(simple('INSERT INTO counter SELECT max(n) + 1 FROM counter RETURNING n'));
wait_event('relation', 3);
$operator->must(q{SET pg_ha.lock_holder_timeout = '4min'})->put(simple('SELECT ha_switchover()'));
like(join('', $operator->next_message, $operator->next_message), qr/waits, because process $blocker_pid /,
    'a switchover waits for the holder');
is($worker->query('INSERT INTO t VALUES (1)'), 'INSERT 0 1; ready I', 'other connections work meanwhile');
is($worker->value(q{SELECT pg_advisory_xact_lock(77), current_setting('pg_ha.node_name')}), "|$primary",
    'also if they take locks');
is($blocker->query('COMMIT'), $committed, 'the holder commits');
like($operator->answer, qr/^handed over/, 'and then the switchover happens');
$primary = $cluster->wait_primary(others());
safety(unlike($inserter->answer, qr/INSERT/, 'a waiter on the old primary cannot use a table lock'));

my @rivals = map { direct(@$_[ 1 .. $#$_ ])->put(simple($_->[0])) } ['SELECT pg_try_advisory_xact_lock(9)'],
    [ 'LOCK counter IN SHARE MODE NOWAIT', 'BEGIN' ], [ 'LOCK t NOWAIT', 'BEGIN' ];
my $login = PgHaWire->dial($router->port)
    ->put(PgHaWire::startup_packet(application_name => 'late', options => '-c idle_session_timeout=1000'));
my $reaper = elsewhere()->put(simple(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 9}));
safety(is(direct()->query($_), 'ERROR 40001; ready I', "while a holder is late, this fails: $_"))
    for 'INSERT INTO counter VALUES (-2)', 'TABLE counter FOR SHARE';
is(direct()->query('TABLE counter; INSERT INTO t VALUES (2)'), 'SELECT 0; INSERT 0 1; ready I',
    'statements without a conflict run');
$cluster->poll($primary, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'Extension'
    AND backend_type = 'client backend' AND query ~ 'lock\(9\)|NOWAIT|pg_locks'}, 4, 'the rivals wait');
$cluster->poll($primary, q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'late'
    AND wait_event = 'Extension' AND clock_timestamp() > backend_start + '1.5 s'}, 1, 'a login waits too');
admit_slow_session();
is($login->answer, 'ready I', 'the wait of a login is no idle time');
safety(is(join(', ', map { $_->answer } @rivals), 'f; SELECT 1; ready I, ERROR 55P03; ready E, ERROR 55P03; ready E',
    'rivals wait for the late holder, and get none of its locks'));
safety(is($reaper->answer, '1; SELECT 1; ready I', 'pg_locks waits for it too, in any database'));
is($worker->query('CREATE TABLE migrated ()'), 'CREATE TABLE; ready I', 'the work continues on another connection');
safety(is(direct()->value('SELECT pg_try_advisory_xact_lock(42)'), 'f', 'a second Flyway gets no lock'));
safety(is(direct('BEGIN')->query('LOCK versions IN SHARE UPDATE EXCLUSIVE MODE NOWAIT'), 'ERROR 55P03; ready E',
    'nor does a second Ecto'));
is($second_ecto->answer, 'ERROR 40001; ready E', 'one that was waiting has to retry');
is($sleeper->answer, 'SET; SELECT 0; ready T', 'a running request is repeated in the carried transaction');
safety(is(direct()->value('SELECT pg_try_advisory_xact_lock(12)'), 'f', 'which has its lock'));
$sleeper->must('COMMIT');
is($ecto->request(run_prepared(''), sync), 'unnamed; SELECT 1; ready T', 'the unnamed statement survives');
is($detailed->value($state), $state_before, 'so do now(), the role and the settings');
is($without_snapshot->value('SHOW transaction_isolation'), 'serializable', 'and the isolation level');
is($slow->must('INSERT INTO counter VALUES (10)')->query('COMMIT'), $committed, 'a carried transaction can write');
is($routed_inserter->answer, '11; INSERT 0 1; ready I', 'a routed waiter has waited for it, and sees its row');
is($_->query('COMMIT'), $committed, 'a holder commits') for $ecto, $detailed, $without_snapshot, $on_split_port;
is($detailed->value(q{SELECT current_user, current_setting('app.kept'), current_setting('TimeZone') ~ '03',
    string_agg(objid || mode, ' ') FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()}),
    'app|new|f|7ExclusiveLock', 'the commit ends only what belongs to the transaction');
isnt($undone->must('ROLLBACK')->value('SHOW work_mem'), '100kB', 'a rollback undoes its settings');
undef $_ for $second_ecto, $inserter, $slow, @rivals;

# -- a switchover that is given up, because the successor does not replay
wait_for_standbys();
my ($successor) = others();
$ecto->must('BEGIN', 'LOCK counter IN SHARE MODE');
$inserter = direct('BEGIN', 'TABLE t')->put(simple('INSERT INTO counter VALUES (-3); COMMIT'));
wait_event('relation', 1);
wait_for_holders(2, 0);
my $startup = $cluster->process($successor, 'startup');
kill 'STOP', $startup;
is(direct()->query("SELECT ha_switchover('$successor')"), $refused, 'a switchover is given up');
kill 'CONT', $startup;
safety(is($inserter->answer, 'ERROR 40001; ready E', 'a waiter cannot use the lock while its holder is away'));
is($ecto->query('COMMIT'), $committed, 'and the holder continues');

# -- a query on the successor that has a conflicting lock there
wait_for_standbys();
($successor) = others();
$ecto->must('BEGIN', 'LOCK whole IN EXCLUSIVE MODE');
my $report = PgHaWire->new($cluster->node($successor)->{port})
    ->put(simple(q{DO 'BEGIN LOCK whole IN ROW SHARE MODE; PERFORM pg_sleep(600); END'}));
$cluster->poll($successor, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, 'the query runs');
switch_over($successor);
is($report->answer, 'ERROR 40001; ready I', 'a query from the time as a standby gives way to a carried lock');
is($ecto->query('COMMIT'), $committed, 'whose holder continues');

# -- without a drain, a new holder counts too
wait_for_standbys();
is($flyway->query('COMMIT'), $committed, 'a holder has survived three switchovers');
$cluster->sql($primary, $_) for 'ALTER SYSTEM SET pg_ha.drain_timeout = 0', 'SELECT pg_reload_conf()';
$cluster->poll($primary, 'SHOW pg_ha.drain_timeout', 0, 'the drain is off');
$ecto->must(with_lock(11));
is(direct()->query('SELECT ha_switchover()'), $refused, 'a switchover without a drain is refused for a new holder');
$ecto->must('COMMIT', with_lock(11));
is(PgHaWire->new($cluster->node((others())[0])->{port})->query('SELECT ha_request_switchover()'), $refused,
    'so is a relayed one');
$ecto->must('COMMIT');
$cluster->sql($primary, $_) for 'ALTER SYSTEM RESET pg_ha.drain_timeout', 'SELECT pg_reload_conf()';
$cluster->poll($primary, 'SHOW pg_ha.drain_timeout', '2s', 'the drain is on');
$flyway->must(with_lock(42));

# -- the override
wait_for_standbys();
my @holders = map { $_->must('INSERT INTO versions VALUES (1)') } session(with_lock(1)), pooled(with_lock(2));
my @unrepeatable = map { session($_->[0], with_lock(1000 + length "@$_"))->put(simple("$_->[1]; " . sleep_here())) }
    [ '', q{SELECT repeat('x', 99999)} ], [ '', 'SELECT pg_advisory_lock(5)' ],
    [ '', 'SELECT pg_cancel_backend(n) FROM counter WHERE n < -99' ], [ 'SET pg_ha.repeat_requests = off', '' ],
    [ '', ' ' x 1_200_000 ];
push @unrepeatable, session(with_lock(999))->put(extended(sleep_here()), message('H'));
wait_event('PgSleep', 6);
is(direct()->value(q{SELECT count(*) FROM ha_routed_sessions WHERE reason LIKE '%cannot be repeated.'}), 6,
    'a holder whose request cannot be repeated blocks a switchover');
direct(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'});
$unrepeatable[-1]->put(sync);
$_->answer && $_->must('ROLLBACK', 'DISCARD ALL') for splice @unrepeatable;
$ctl->says(0, qr/is the primary/, 'the operator overrides the refusal', qw(switchover --end-lock-holders), @all);
$primary = $cluster->wait_primary(others());
safety(is($_->answer, $ended, 'the session of a holder ends at once')) for @holders;
like($holders[0]->error('D'), qr/advisory locks, locks from LOCK TABLE/, 'with the reason');
is($router->metric('pg_ha_router_sessions_ended_total{reason="transaction_locks"}'), 5, 'and is counted');
is($flyway->query('COMMIT'), $committed, 'a holder that can be carried survives');

# -- holders that do not arrive in time
wait_for_standbys();
$cluster->sql($_, q{ALTER SYSTEM SET pg_ha.reclaim_timeout = '200ms'}) for others();
$cluster->sql($_, 'SELECT pg_reload_conf()') for others();
my $impatient = PgHaWire->new($router->port, user => 'slow', from => own_address())->must(with_lock(6));
$slow = slow_session('BEGIN', 'LOCK whole IN EXCLUSIVE MODE');
undef $_ for $listener, $detailed;
switch_over();
$impatient->put(simple('SELECT 1'));
$cluster->until_true(60, 'the cancel request has found the request', sub {
    $impatient->cancel;
    return $impatient->has_input(0.1);
});
is($impatient->answer, 'FATAL 57014; closed', 'a holder whose request is cancelled during its move ends');
$cluster->poll($primary, 'SELECT count(*) FROM (TABLE whole FOR SHARE) w', 0,
    'a table is free after pg_ha.reclaim_timeout');
admit_slow_session();
safety(is($slow->answer, 'FATAL 08006; closed', 'and its late holder ends, although the lock is free again'));

# -- a standby that would not keep a reservation, and the override through a standby
wait_for_standbys();
@holders = (session(with_lock(1)));
($successor) = others();
$cluster->sql($successor, $_) for 'ALTER SYSTEM SET pg_ha.reclaim_timeout = 0', 'SELECT pg_reload_conf()';
wait_for_obstacle();
like(direct()->value('SELECT obstacle FROM ha_switchover_check()'), qr/does not reserve locks/,
    'then nothing is carried');
$cluster->sql($successor, $_) for 'ALTER SYSTEM RESET pg_ha.reclaim_timeout', 'SELECT pg_reload_conf()';
$cluster->sql($successor, 'SET pg_ha.end_lock_holders = on; SELECT ha_request_switchover()');
safety(is($holders[0]->answer, $ended, 'a relayed switchover with the override ends the holder'));
$primary = $cluster->wait_primary(others());

# -- a switchover that pg_ha starts itself
wait_for_standbys();
@holders = (session(with_lock(1), 'INSERT INTO versions VALUES (2)'));
my $old = $primary;
$cluster->sql($old, $_) for 'ALTER SYSTEM SET pg_ha.failover_priority = 0', 'SELECT pg_reload_conf()';
safety(is($holders[0]->answer, $ended, 'a holder does not block it, and ends at once'));
$primary = $cluster->wait_primary(others());
wait_for_standbys();
$cluster->sql($old, $_) for 'ALTER SYSTEM RESET pg_ha.failover_priority', 'SELECT pg_reload_conf()';

# -- a fast shutdown and a failover
sub idle_holders {
    return (session(with_lock(1)), pooled(with_lock(2)), session('BEGIN', 'LOCK t IN ROW EXCLUSIVE MODE'),
        pooled('BEGIN', 'LOCK versions'), session('LISTEN news', with_lock(3)));
}
wait_for_standbys();
@holders = idle_holders();
$cluster->stop($old = $primary);
safety(is($_->answer, $ended, 'a fast shutdown ends a holder at once')) for @holders;
$cluster->start($old);

wait_for_standbys();
@holders = (idle_holders(), session(with_row(1)), pooled(with_row(2)),
    session(with_lock(4))->put(simple('SELECT pg_sleep(600)')));
my ($bystander, @pingers) = map { session('BEGIN', 'TABLE t') } 1 .. 4;
wait_event('PgSleep', 1);
wait_for_holders(5, 3);
$cluster->kill_everything($primary);
safety(is($_->answer, $ended, 'so does a failover')) for @holders;
for my $ping (simple(''), extended('-- ping') . sync, sync) {
    my $session = shift @pingers;
    safety(is($session->request($ping), 'ERROR 40001; ready E', 'a ping fails in a lost transaction'));
    like($session->request($ping), $ping eq sync ? qr/^ready E/ : qr/^ERROR (?:40001|25P02); ready E/,
        'each time, except a Sync, which a driver sends before its ROLLBACK');
    unlike($session->must('ROLLBACK')->request($ping), qr/ERROR/, 'until its end');
}
is($bystander->query('COMMIT'), 'ERROR 40001; ready I', 'any other transaction fails at its next use');
$cluster->end;
end_short_form();

SKIP: {
    my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`', 6) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'reservations_ignored,any_transaction_carried';
    start_cluster(bindir => $planted);
    ($successor) = others();
    $cluster->stop($successor);
    local $ENV{PG_HA_PLANTED_BUG} = 'reservations_ignored,transaction_locks_unreported';
    $cluster->start($successor);
    wait_for_standbys();
    direct('ALTER ROLE postgres SET pg_ha.replay_transactions = off');
    ($slow, $blocker) = (slow_session(@slow_locks), session(with_lock(1), 'INSERT INTO versions VALUES (1)'));
    switch_over($successor);
    is(direct()->value('SELECT pg_try_advisory_xact_lock(9)'), 't', 'control: without the gates, a rival gets a lock');
    is(direct()->query('INSERT INTO counter VALUES (1)'), 'INSERT 0 1; ready I', 'control: or writes under one');
    is(direct()->value(q{SELECT count(*) FROM pg_locks WHERE objid = 9}), 0, 'control: and pg_locks lacks it');
    is($blocker->must('COMMIT')->value('SELECT count(*) FROM versions'), 0,
        'control: a transaction that has written would commit without its row');
    admit_slow_session();
    $slow->must('COMMIT');
    $blocker->must(with_lock(1));
    wait_for_standbys();
    switch_over();
    is(direct()->value('SELECT pg_try_advisory_xact_lock(1)'), 't', 'control: an unreported lock is lost');
    is($blocker->query('COMMIT'), 'ERROR 40001; ready I', 'control: and its holder learns that only at its end');
}

done_testing();
