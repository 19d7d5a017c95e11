# SPDX-License-Identifier: PostgreSQL
#
# Sessions through pg_ha_router keep their state when the primary changes, or end with the reason.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(message simple parse run_prepared extended sync);
use Test::More;

my $settings = "pg_ha.lease_duration = '2s'\npg_ha.min_sync_standbys = 1\npg_ha.drain_timeout = '5s'\n"
    . "max_prepared_transactions = 1\n";
my ($cluster, $router, $primary);

# A failover is possible before the old primary has rejoined, but the next fault needs both standbys.
sub wait_for_standbys {
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    $cluster->poll($primary, 'SELECT count(DISTINCT timeline) FROM ha_members', 1, 'all have WAL of its timeline');
    return;
}

sub start_cluster {
    $cluster = PgHaCluster->new(settings => $settings, more_ports => 1, @_);
    $cluster->start_all;
    wait_for_standbys();
    $cluster->sql($primary, 'CREATE TABLE t (v text); CREATE TABLE shape AS SELECT 1 AS v; CREATE ROLE clerk');
    $router = PgHaRouter->new($cluster, hosts => ['paris'], options => [qw(--wait-timeout 60)]);
    return;
}
sub session { return PgHaWire->new($router->port, from => PgHaWire::own_address())->must(@_); }
sub direct { return PgHaWire->new($cluster->node($primary)->{port}); }
sub others { return grep { $_ ne $primary } $cluster->names; }
sub rows { return $cluster->sql($primary, "SELECT count(*) FROM t WHERE v = '$_[0]'"); }

sub wait_event {
    my ($event) = @_;
    $cluster->until_true(60, "a backend waits for $event",
        sub { $cluster->sql($primary, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$event'") });
    return;
}

sub cancels {
    my ($session, $port, $what) = @_;
    $session->put(simple('SELECT pg_sleep(50)'));
    wait_event('PgSleep');
    $session->cancel($port);
    return is($session->answer, 'ERROR 57014; ready I', $what);
}

start_cluster();
my $second = PgHaRouter->new($cluster, options => [qw(--wait-timeout 1)]);

# -- the protocol passes through
my $plain = session();
is($plain->member, $primary, 'a router that was given one standby finds the primary');
like($router->http_get('/health'), qr{^HTTP/1.1 200}, '/health reports that a primary is known');
{
    # Without a first byte, the kernel would keep a connection from the router for a second.
    my @silent = map { PgHaWire->dial($router->metrics_port)->put('G') } 1 .. 200;
    like($router->http_get('/health'), qr{^HTTP/1.1 200}, 'also beside many silent connections');
}
is($plain->query('COPY t FROM STDIN'), 'copy', 'COPY FROM starts');
is($plain->request((message('d', "copied\n" x 1000)) x 50, message('c')), 'COPY 50000; ready I', 'and takes its rows');
is($plain->query('COPY (SELECT generate_series(1, 3)) TO STDOUT'), '1; 2; 3; COPY 3; ready I', 'COPY TO works');
$plain->query('COPY t FROM STDIN');
is($plain->request(message('f', "no\0")), 'ERROR 57014; ready I', 'a client can abort COPY');
is($plain->request(extended('COPY t FROM STDIN'), sync), 'copy', 'COPY starts in the extended protocol');
is($plain->request(message('d', "copied\n"), message('c'), sync), 'COPY 1; ready I', 'and ignores the first Sync');
$plain->put((map { extended('SELECT 6 / $1::int', $_) } 1, 0, 2), sync, extended('SELECT 4'), sync, simple('SELECT 5'));
is_deeply([ map { $plain->answer } 1 .. 3 ],
    [ '6; SELECT 1; ERROR 22012; ready I', '4; SELECT 1; ready I', '5; SELECT 1; ready I' ],
    'a pipeline is answered in order, and an error skips to the next Sync');
$plain->put(parse('', 'SELECT 1'), message('H'));
is_deeply([ $plain->next_message ], [ '1', '' ], 'Flush gets an answer without Sync');
$plain->request(sync);
is($plain->query('BEGIN READ ONLY; DELETE FROM t'), 'BEGIN; ERROR 25006; ready E',
    'the error of a read-only transaction reaches the client');
$plain->must('ROLLBACK');
cancels($plain, undef, 'a query can be canceled');
my $terminated = session();
like($terminated->query('SELECT pg_terminate_backend(pg_backend_pid())'), qr/FATAL 57P01; closed$/,
    'pg_terminate_backend() ends a session');

my $replication = PgHaWire->new($router->port, replication => 'true');
my ($lsn) = $replication->query('IDENTIFY_SYSTEM') =~ m{^\d+\|\d+\|(\w+/\w+)\|};
{
    my $stream = PgHaWire->new($router->port, replication => 'true');
    is($stream->query("START_REPLICATION $lsn"), 'copy', 'a replication connection starts to stream');
    $plain->must(q{INSERT INTO t VALUES ('streamed')});
    my ($type, $body) = ('d', '');
    ($type, $body) = $stream->next_message while $type eq 'd' && $body !~ /streamed/;
    is($type, 'd', 'and receives new WAL');
}

# -- a slow client
sub peak_kb { return (PgHaCluster::read_file('/proc/' . $router->pid . '/status') =~ /VmHWM:\s*(\d+)/)[0]; }
my $peak = peak_kb();
$plain->put(simple(q{SELECT repeat('x', n) FROM unnest(30000000 || array_fill(100000, '{300}')) n}));
wait_event('ClientWrite') for 1 .. 10;
is(session()->value('SELECT 1'), 1, 'a client that does not read delays no other client');
is($plain->answer, '30000000 bytes; ' . '100000 bytes; ' x 300 . 'SELECT 301; ready I', 'it gets its 60 MB later');
cmp_ok(peak_kb() - $peak, '<', 8192, 'the router has buffered only a small part');

# -- slow logins. The reload also makes each router renew its status connection.
{
    my $working = PgHaWire->new($second->port)->must('BEGIN');
    my $admin = direct()->must('ALTER SYSTEM SET pre_auth_delay = 4', 'SELECT pg_reload_conf()');
    $working->has_input(4);
    is($second->metric('pg_ha_router_primary_known'), 1, 'a primary whose logins are slow stays the primary');
    is($working->query('COMMIT'), 'COMMIT; ready I', 'and keeps its sessions');
    $admin->must('ALTER SYSTEM RESET pre_auth_delay', 'SELECT pg_reload_conf()');
}

# -- state that moves
my $stateful = PgHaWire->new($router->port, options => '-c lock_timeout=7s')->must(
    q{SET work_mem = '12MB'}, q{SET search_path = "a b", public}, q{DO $$BEGIN SET app.tenant = 'it''s 7'; END$$},
    q{SELECT set_config('DateStyle', 'German', false)}, 'SET log_min_duration_statement = 99999',
    q{BEGIN; SET statement_timeout = '1h'; ROLLBACK}, q{BEGIN; SET LOCAL enable_seqscan = off; COMMIT},
    'PREPARE by_sql(int) AS SELECT $1 + 1', 'PREPARE dropped AS SELECT 1', 'DEALLOCATE dropped');
$stateful->request(parse('by_protocol', 'SELECT $1::int * 2'), parse('closed', 'SELECT 1'), message('C', "Sclosed\0"),
    parse('deallocated', 'SELECT 1'), sync);
$stateful->must('DEALLOCATE deallocated', 'SET ROLE clerk');
my $unnamed = session();
$unnamed->request(parse('', 'SELECT 42'), sync);
my $discarded = session(q{SET work_mem = '12MB'}, 'PREPARE p AS SELECT 1', 'DISCARD ALL');
my $reshaped = session();
$reshaped->request(parse('shape', 'SELECT v FROM shape'), sync);
$cluster->sql($primary, 'ALTER TABLE shape ALTER v TYPE text');

sub state_has_moved {
    my ($event) = @_;
    is($stateful->member, $primary, "after $event, the session is on the new primary");
    my @names = qw(work_mem search_path app.tenant DateStyle log_min_duration_statement lock_timeout statement_timeout
        enable_seqscan);
    is($stateful->value('SELECT current_user, session_user, ' . join ', ', map { "current_setting('$_')" } @names),
        q{clerk|postgres|12MB|"a b", public|it's 7|German, DMY|99999ms|7s|0|on}, 'it has its role and its settings');
    is(join('|', map { $stateful->parameter($_) } qw(DateStyle is_superuser)), 'German, DMY|off',
        'its driver knows the restored values');
    is($stateful->value('EXECUTE by_sql(1)'), 2, 'it has the statement of PREPARE');
    is($stateful->request(run_prepared('by_protocol', 4), sync), '8; SELECT 1; ready I', 'and the one of Parse');
    is($stateful->types, '2TDCZ', 'the client sees no message of the move');
    is($stateful->request(run_prepared($_), sync), 'ERROR 26000; ready I', "the $_ statement stays absent")
        for qw(dropped closed deallocated);
    is($unnamed->request(run_prepared(''), sync), '42; SELECT 1; ready I', 'the unnamed statement has moved');
    is($discarded->value(q{SELECT current_setting('work_mem'), count(*) FROM pg_prepared_statements}), '4MB|0',
        'DISCARD ALL stays in effect');
    return;
}

# -- state that cannot move: how it is made, how it is released, and the reason
my %pins = (
    temporary_objects => [ 'DO $$BEGIN CREATE TEMP TABLE own (); END$$', 'DROP TABLE own', qr/temporary objects/ ],
    advisory_locks => [ 'SELECT pg_advisory_lock_shared(1)', 'SELECT pg_advisory_unlock_all()', qr/advisory locks/ ],
    held_cursors => [ 'DECLARE c CURSOR WITH HOLD FOR SELECT 1', 'CLOSE c', qr/WITH HOLD/ ],
    listen => [ 'LISTEN news', 'UNLISTEN news', qr/notifications/ ],
    settings => [ q{SELECT length(set_config('app.big', repeat('x', 70000), false))}, 'RESET app.big', qr/64 kB/ ],
    loaded_code => [ q{LOAD 'auto_explain'}, undef, qr/LOAD/ ],
);
my (%pinned, %released, %ended);

sub pin_sessions {
    %pinned = map { $_ => session($pins{$_}[0]) } keys %pins;
    %released = map { $_ => session(@{ $pins{$_} }[ 0, 1 ]) } grep { $pins{$_}[1] } keys %pins;
    return;
}

sub pinned_sessions_have_ended {
    for my $code (sort @_) {
        is($pinned{$code}->answer, 'FATAL 57P01; closed', "an idle session with $code ends at once");
        like($pinned{$code}->error('D'), $pins{$code}[2], 'with its reason');
        is($router->metric(qq{pg_ha_router_sessions_ended_total{reason="$code"}}), ++$ended{$code}, 'and is counted');
        is($released{$code}->member, $primary, 'one that has released this state moves') if $released{$code};
    }
    return;
}

my $bouncer;
if (-x '/usr/sbin/pgbouncer') {
    my ($dir, $port) = ($cluster->dir, $cluster->{more_ports}[0]);
    PgHaCluster::write_file("$dir/users", qq{"postgres" ""\n});
    PgHaCluster::write_file("$dir/pgbouncer.ini", join "\n", '[databases]', 'postgres = ' . $router->conninfo,
        '[pgbouncer]', 'listen_addr = 127.0.0.1', "listen_port = $port", 'unix_socket_dir =', 'auth_type = trust',
        "auth_file = $dir/users", 'pool_mode = transaction', '');
    $cluster->start_program('pgbouncer', '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini");
    $cluster->until_true(30, 'PgBouncer listens', sub { $bouncer = eval { PgHaWire->new($port) } });
    $bouncer->must('SELECT 1');
}

sub pgbouncer_goes_on {
  SKIP: {
        skip('needs pgbouncer', 2) unless $bouncer;
        is($bouncer->member, $primary, 'a client of PgBouncer continues on the new primary');
        my $log = PgHaCluster::read_file($cluster->dir . '/pgbouncer.log');
        is(scalar(() = $log =~ /new connection to server/g), 1, 'and PgBouncer still has its first connection');
    }
    return;
}

# -- a switchover drains
pin_sessions();
is($cluster->sql($primary, q{SELECT string_agg(reason_code, ' ' ORDER BY reason_code COLLATE "C")}
        . ' FROM ha_routed_sessions WHERE NOT can_move'),
    join(' ', sort 'replication', keys %pins), 'ha_routed_sessions lists the sessions that cannot move');
my ($held, $operator, $impatient_operator) = (session(), session(), direct());
my $open = session('BEGIN', q{INSERT INTO t VALUES ('drained')});
# The sleep makes the answer later than the promotion.
$operator->put(simple('SELECT ha_switchover(), pg_sleep(0.3)'));
$cluster->until_true(60, 'a new transaction is held',
    sub { !($held->put(simple('BEGIN'))->has_input(0.3) && $held->answer && $held->must('ROLLBACK')) });
is($impatient_operator->query('SELECT ha_switchover()'), 'ERROR HA008; ready I', 'a second switchover is refused');
is($open->query(q{INSERT INTO t VALUES ('drained')}), 'INSERT 0 1; ready T', 'an open transaction continues');
is($open->query('COMMIT'), 'COMMIT; ready I', 'and commits during a switchover');
is($held->answer, 'BEGIN; ready T', 'a new transaction waits, and gets no error');
$primary = $cluster->wait_primary(others());
is($held->member, $primary, 'it runs on the new primary');
like($operator->answer, qr/handed over.*ready I\z/, 'a routed caller of the switchover gets its answer');
is($operator->member, $primary, 'and then moves');
$held->must('COMMIT');
safety(is(rows('drained'), 2, 'which has the drained rows'));
state_has_moved('a switchover');
pinned_sessions_have_ended(qw(temporary_objects held_cursors settings loaded_code));
is($pinned{$_}->must($pins{$_}[1])->member, $primary, "a session with $_ moves") for qw(advisory_locks listen);
like($replication->answer, qr/closed$/, 'a replication connection ends');
is($reshaped->request(run_prepared('shape'), sync), 'ERROR 0A000; ready I',
    'a statement whose result type has changed fails as on its first server');
$reshaped->must('DEALLOCATE shape');
is($reshaped->request(parse('shape', 'SELECT v FROM shape'), run_prepared('shape'), sync), '1; SELECT 1; ready I',
    'and its client can prepare it again');
pgbouncer_goes_on();
cancels($plain, undef, 'the cancel key of a session still works after a move');
cancels($plain, $second->port, 'and through another router');
$plain->put(simple('SELECT pg_sleep(0.5)'));
$plain->cancel(undef, $plain->{key} ^ "\0\0\0\0\0\0\0\1");
is($plain->answer, '; SELECT 1; ready I', 'a wrong key cancels nothing');
cmp_ok($router->metric('pg_ha_router_sessions_moved_total'), '>=', 10, 'moves are counted');

# -- kill -9. Returns the killed member, and a session whose last commit no standby has received.
sub kill_after_local_commit {
    my $loser = session('SET synchronous_commit = local');
    kill 'STOP', split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
    $loser->must(q{INSERT INTO t VALUES ('lost')});
    my $old = $primary;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(others());
    is(rows('lost'), 0, 'the failover has lost a local commit');
    return ($old, $loser);
}
wait_for_standbys();
pin_sessions();
my ($old, $loser) = kill_after_local_commit();
is($loser->query('SELECT 1'), 'FATAL HA011; closed', 'its session ends');
state_has_moved('kill -9');
pinned_sessions_have_ended(keys %pins);
pgbouncer_goes_on();
$cluster->start($old);

# -- a frozen primary
wait_for_standbys();
$old = $primary;
$plain->must('SELECT 1');
$cluster->freeze($old);
is($plain->query(q{INSERT INTO t VALUES ('frozen')}), 'INSERT 0 1; ready I', 'a request to a frozen primary succeeds');
$primary = $cluster->wait_primary(others());
state_has_moved('a freeze');
$cluster->thaw($old);
wait_for_standbys();
safety(is(rows('frozen'), 1, 'the request has run once'));

# -- a switchover waits for the second phase of a commit
{
    my ($operator, $preparer) = (direct(), session());
    $preparer->must('BEGIN', q{INSERT INTO t VALUES ('prepared')}, q{PREPARE TRANSACTION 'p'});
    $operator->put(simple('SELECT ha_switchover()'));
    ok(!$operator->has_input(2), 'a switchover waits for a prepared transaction');
    is($preparer->query(q{COMMIT PREPARED 'p'}), 'COMMIT PREPARED; ready I', 'which commits');
    $cluster->wait_primary(others());
    wait_for_standbys();
    safety(is(rows('prepared'), 1, 'the new primary has its row'));
}

# -- a fast stop drains
my $bystander = direct();
$open->must('BEGIN', q{INSERT INTO t VALUES ('stopped')});
$cluster->request_stop($old = $primary, 'fast');
is($bystander->answer, 'FATAL 57P01; closed', 'a fast stop ends a direct session');
is($open->query(q{INSERT INTO t VALUES ('stopped')}), 'INSERT 0 1; ready T', 'a routed transaction continues');
is($open->query('COMMIT'), 'COMMIT; ready I', 'and commits');
$primary = $cluster->wait_primary(others());
safety(is($open->value(q{SELECT count(*) FROM t WHERE v = 'stopped'}), 2,
    'its session reads the rows on the new primary'));
$cluster->start($old);

# -- control: no drain
wait_for_standbys();
$cluster->sql($primary, $_) for 'ALTER SYSTEM SET pg_ha.drain_timeout = 0', 'SELECT pg_reload_conf()';
$cluster->poll($primary, 'SHOW pg_ha.drain_timeout', '0', 'the drain is disabled');
$open->must('BEGIN', q{INSERT INTO t VALUES ('undrained')});
$cluster->switch_over($primary);
$primary = $cluster->wait_primary(others());
is($open->query('SELECT 1'), 'FATAL 57P01; closed', 'control: without the drain, an open transaction fails');
safety(is(rows('undrained'), 0, 'and leaves no row'));
$open = session();

# -- no primary
wait_for_standbys();
my $impatient = PgHaWire->new($second->port);
$cluster->power_off;
$_->wait_metric('pg_ha_router_primary_known', 0) for $router, $second;
like($router->http_get('/health'), qr{^HTTP/1.1 503}, '/health reports that no primary is known');
$impatient->put(simple('SELECT 1'));
is(PgHaWire->new($second->port)->login, 'FATAL 57P03; closed', 'a login fails after --wait-timeout');
is($impatient->answer, 'FATAL 57P03; closed', 'and so does a request');
$plain->put(simple(q{INSERT INTO t VALUES ('canceled')}));
$router->wait_metric('pg_ha_router_waiting_clients', 1);
$plain->cancel;
is($plain->answer, 'ERROR 57014; ready I', 'a request that waits in the router can be canceled');
$open->put(simple(q{INSERT INTO t VALUES ('waited')}));
$cluster->launch($_) for $cluster->names;
is($open->answer, 'INSERT 0 1; ready I', 'a request waits for the restart of the whole cluster');
safety(is($plain->value(q{SELECT count(*) FROM t WHERE v = 'canceled'}), 0, 'the canceled request has not run'));
is($router->stop, 0, 'SIGTERM ends the router with status 0');
$cluster->end;

SKIP: {
    my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`', 1) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'session_moves_without_commit';
    start_cluster(bindir => $planted);
    (undef, $loser) = kill_after_local_commit();
    is($loser->value(q{SELECT count(*) FROM t WHERE v = 'lost'}), 0,
        'control: without the check, the session continues without its commit');
}

done_testing();
