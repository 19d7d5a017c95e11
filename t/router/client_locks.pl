# SPDX-License-Identifier: PostgreSQL
#
# One connection of a client holds a lock, and another does the work, as in sqitch and Keycloak. When the first loses
# its lock, the second ends too, and nothing is repeated for it. The sessions of other clients move.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaRouter;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(simple);
use Test::More;

my $ended = 'FATAL 57P01; closed';
my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '4s'\npg_ha.min_sync_standbys = 1\n"
        . "pg_ha.lock_holder_timeout = 0\npg_ha.reclaim_timeout = '5min'\n");
$cluster->start_all;
my $primary = $cluster->wait_whole;
my $program = $cluster->dir . '/pg_ha_router';
sub install_router { return $cluster->must_run('install', "$cluster->{bindir}/pg_ha_router", $program); }
install_router();
my $router = PgHaRouter->new($cluster, program => [$program], options => [qw(--wait-timeout 120)]);
my $pool = PgHaRouter->new($cluster, options => [qw(--wait-timeout 120 --pool-mode transaction)]);

sub direct { return PgHaWire->new($cluster->node($primary)->{port})->must(@_); }
sub others { return grep { $_ ne $primary } $cluster->names; }
sub session { my ($through, $user, @sql) = @_; return PgHaWire->new($through->port, user => $user)->must(@sql); }
sub rows { return direct()->value("SELECT count(*) FROM t WHERE v = '$_[0]'"); }

# The statement runs for long only on the present primary.
sub start_work {
    my ($session, $name, $sleep) = (@_, 'pg_sleep');
    $session->must("SET application_name = '$name'")->put(simple("INSERT INTO t SELECT '$name' FROM"
        . " $sleep(CASE current_setting('pg_ha.node_name') WHEN '$primary' THEN 600 ELSE 0 END)"));
    $cluster->poll($primary, "SELECT wait_event FROM pg_stat_activity WHERE application_name = '$name'", 'PgSleep',
        "$name works");
    return $session;
}

sub wait_for_standbys {
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for others();
    $cluster->poll($primary, 'SELECT obstacle IS NULL FROM ha_switchover_check()', 't', 'a switchover can begin');
    return;
}

sub switch_over {
    $cluster->switch_over($primary);
    $primary = $cluster->wait_primary(others());
    return;
}

sub ends_without_work {
    my ($session, $name, $what) = @_;
    safety(is($session->answer . ', rows ' . rows($name), "$ended, rows 0", $what));
    return;
}

my %locks = (
    sqitch => ['SELECT pg_advisory_lock_shared(1)'],
    flyway => [ 'BEGIN', 'SELECT pg_advisory_xact_lock_shared(2)' ],
    hidden => [ 'CREATE TEMPORARY TABLE own ()', 'SELECT pg_advisory_lock_shared(3)' ],
    loader => ['INSERT INTO staging DEFAULT VALUES']);
direct((map {"CREATE ROLE $_ LOGIN"} keys %locks, qw(keycloak listener other)), 'CREATE TABLE t (v text)',
    'CREATE UNLOGGED TABLE staging ()', 'CREATE TABLE guard AS SELECT 1', 'GRANT ALL ON t, staging, guard TO PUBLIC');
wait_for_standbys();

# -- a failover
{
    my (%holders, %workers, %idle);
    for my $user (sort keys %locks) {
        for my $through ($router, $pool) {
            my $name = "$user " . ($through == $pool ? 'in a pool' : 'in a session');
            $workers{$name} = start_work(session($through, $user), $name);
            $idle{$name} = session($through, $user);
            $holders{$name} = session($through, $user, @{ $locks{$user} });
        }
    }
    my $replaying = session($router, 'sqitch', 'SET pg_ha.replay_transactions = on', 'BEGIN');
    start_work($replaying->must(q{INSERT INTO t VALUES ('replay')}), 'replay');
    my $between = session($router, 'sqitch', 'BEGIN', q{INSERT INTO t VALUES ('replay')});
    my $listener = session($router, 'listener', 'LISTEN jobs');
    my %moving = (role => session($router, 'other'), 'client that only listens' => session($router, 'listener'),
        address => PgHaWire->new($router->port, user => 'sqitch', from => '127.0.0.2'));
    start_work($moving{$_}, $_) for keys %moving;
    my %staying = (database => PgHaWire->new($router->port, user => 'sqitch', database => 'template1'),
        port => PgHaWire->new($router->read_port, user => 'sqitch'));
    my $old = $primary;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(others());
    for my $name (sort keys %workers) {
        ends_without_work($workers{$name}, $name, "$name: the work ends with its lock, and is not repeated");
        is($_->query('SELECT 1'), $ended, "$name: an idle session ends") for $holders{$name}, $idle{$name};
    }
    ends_without_work($replaying, 'replay', 'no transaction is replayed either');
    like($replaying->error('M'), qr/another session of the same client has lost a lock/, 'the error says why');
    ok(!$between->has_input(0), 'a client between two statements of a transaction stays connected');
    is($between->query('COMMIT'), $ended, 'until its next request');
    is($moving{$_}->answer . rows($_), 'INSERT 0 1; ready I1', "the work of another $_ moves") for sort keys %moving;
    is($staying{$_}->value('SELECT 7'), 7, "so does a session with another $_") for sort keys %staying;
    is($pool->metric('pg_ha_router_sessions_ended_total{reason="client_lost_lock"}'), 8, 'the pool counts its own');
    is(session($router, 'sqitch', @{ $locks{sqitch} })->value('SELECT 7'), 7, 'the client can start over');
    end_short_form();
    $cluster->start($old);
    wait_for_standbys();
}

# -- a switchover ends an idle row lock, and carries an advisory lock
{
    my $ctl = PgHaCtl->new($cluster);
    my %holders = (keycloak => session($router, 'keycloak', 'BEGIN', 'SELECT FROM guard FOR UPDATE'),
        sqitch => session($router, 'sqitch', @{ $locks{sqitch} }));
    my %workers = map { ($_ => start_work(session($router, $_), $_)) } keys %holders;
    my $elsewhere = PgHaWire->new($router->port, user => 'keycloak', from => '127.0.0.2');
    $cluster->poll($primary, q{SELECT count(*) FROM ha_routed_sessions WHERE reason_code = 'transaction_locks'}, 1,
        'the row lock is idle');
    my $forecast = decode_json($ctl->says(0, qr/^\{/, 'a dry run', qw(switchover --dry-run --json -d), $ctl->conninfo));
    is_deeply([ sort map {"$_->{user} $_->{reason_code}"} @{ $forecast->{unmovable_sessions} } ],
        [ 'keycloak client_lost_lock', 'keycloak transaction_locks' ], 'names the holder and its other session');
    is($forecast->{ending_sessions}, 2, 'and counts both');
    switch_over();
    ends_without_work($workers{keycloak}, 'keycloak', 'a migration ends with its row lock, which blocks no switchover');
    is($elsewhere->value('SELECT 7'), 7, 'the instance on another host continues');
    is($workers{sqitch}->answer . rows('sqitch'), 'INSERT 0 1; ready I1', 'work under a lock that moves continues');
    wait_for_standbys();
}

# -- the holder cannot log in to the new primary in time
{
    for my $name ($cluster->names) {
        $cluster->sql($name, $_) for q{ALTER SYSTEM SET pg_ha.reclaim_timeout = '5s'}, 'SELECT pg_reload_conf()';
    }
    my $holder = session($router, 'other', 'SELECT pg_advisory_lock(9)');
    my $worker = session($router, 'other');
    direct('ALTER ROLE other CONNECTION LIMIT 0');
    switch_over();
    direct('SELECT pg_advisory_xact_lock(9)');
    ok($_->has_input(2), 'a session has ended when its client\'s lock becomes free') for $holder, $worker;
    direct('ALTER ROLE other CONNECTION LIMIT -1');
    is($holder->answer, 'FATAL 08006; closed', 'the holder learns why');
    is($worker->query('SELECT 1'), $ended, 'and so does its other session');
    wait_for_standbys();
}

# -- an update leaves the holder with the old program, and passes the other session to the new one
{
    my ($holder, $worker) = (session($router, 'sqitch', @{ $locks{sqitch} }), session($router, 'sqitch'));
    my $elsewhere = PgHaWire->new($router->port, user => 'sqitch', from => '127.0.0.2');
    install_router();
    kill 'HUP', $router->pid;
    $cluster->until_true(60, 'the new program has two sessions',
        sub { $router->log_text =~ /has taken over/ && $router->metric('pg_ha_router_clients{port="write"}') == 2 });
    start_work($worker, 'updated');
    $cluster->kill_everything(my $old = $primary);
    $primary = $cluster->wait_primary(others());
    ends_without_work($worker, 'updated', 'work in the new program ends with a lock in the old one');
    is($elsewhere->value('SELECT 7'), 7, 'a session from another address continues');
    $cluster->start($old);
}

# -- a router's shutdown runs out of time
wait_for_standbys();
direct(<<'END');
CREATE FUNCTION sleep_through_cancels(seconds int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    LOOP
        BEGIN
            PERFORM pg_sleep(seconds);
            RETURN;
        EXCEPTION WHEN query_canceled THEN
            RAISE LOG 'has caught a cancel';
        END;
    END LOOP;
END $$
END
for my $case ([ session => 0 ], [ transaction => 0 ], [ session => 1 ], [ transaction => 1 ]) {
    my ($mode, $catches_cancel) = @$case;
    my $stopping = PgHaRouter->new($cluster, options => [ qw(--shutdown-timeout 1 --pool-mode), $mode ]);
    my ($holder, $worker) = (session($stopping, 'sqitch', 'SELECT pg_advisory_lock(8)'), session($stopping, 'sqitch'));
    $worker->must('SELECT pg_advisory_lock(7)') if $mode eq 'transaction';    # as for one job
    start_work($worker, "stopped $mode $catches_cancel", $catches_cancel ? 'sleep_through_cancels' : 'pg_sleep');
    my $late = session($stopping, 'sqitch', 'BEGIN', q{INSERT INTO t VALUES ('late')});
    my $logged = $cluster->log_size($primary);
    kill 'TERM', $stopping->pid;
    if ($catches_cancel) {
        $cluster->wait_log($primary, qr/LOG: +has caught a cancel/, 'the time is up', $logged);
        ends_without_work($late->put(simple('COMMIT')), 'late', 'no further request begins');
    }
    my $next = direct('SELECT pg_advisory_lock(8)');
    safety(is($next->value(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}), 0,
        "in $mode mode, work has stopped before the lock is free" . ($catches_cancel ? ', despite a handler' : '')));
    $next->must('SELECT pg_advisory_unlock(8)');
}

# -- a session-level lock in an open transaction, as with a driver's autocommit off
{
    wait_for_standbys();
    my $leader = session($router, 'sqitch', 'BEGIN', 'SELECT pg_advisory_lock(6)');
    my $idle = session($router, 'sqitch');
    my $failed = session($router, 'other', 'BEGIN', 'SELECT pg_advisory_lock(4)');
    my $writer = session($router, 'other', 'BEGIN', 'SELECT pg_advisory_lock(3)', q{INSERT INTO t VALUES ('half')});
    $failed->query('SELECT 1 / 0');
    is(direct()->query('SELECT ha_switchover()'), 'ERROR HA008; ready I', 'after a write, it refuses a switchover');
    $writer->must('ROLLBACK', 'SELECT pg_advisory_unlock(3)');
    switch_over();
    is(direct()->value('SELECT pg_try_advisory_lock(6)'), 'f', 'otherwise the lock moves');
    is($leader->query('COMMIT') . ' ' . $idle->value('SELECT 7'), 'COMMIT; ready I 7', '... and no session ends');
    safety(is($failed->answer, $ended, 'a transaction that has failed is not carried'));
    $leader->must('SELECT pg_advisory_unlock(6)');
}

# -- an operator ends the old program, and with it the holder
{
    my ($holder, $worker) = (session($router, 'other', 'SELECT pg_advisory_lock(9)'), session($router, 'other'));
    my $updates = () = $router->log_text =~ /has taken over/g;
    install_router();
    kill 'HUP', $router->pid;
    $cluster->until_true(60, 'the new program has the other session', sub {
        $updates < (() = $router->log_text =~ /has taken over/g)
            && $router->metric('pg_ha_router_clients{port="write"}');
    });
    is($worker->value('SELECT 7'), 7, 'an update ends no session');
    kill 'TERM', ($router->log_text =~ /continues as process (\d+)/g)[-1];
    is($_->answer, $ended, 'the end of the old program ends the holder and its other session') for $holder, $worker;
}
done_testing();
