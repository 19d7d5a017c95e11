# SPDX-License-Identifier: PostgreSQL
#
# Advisory locks and LISTEN survive a planned change of primary. No other session gets such a lock meanwhile, and no
# notification is lost. sessions.pl checks that these sessions end in a failover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(own_address simple);
use Test::More;

my ($cluster, $router, $primary);
my $own_locks = q{SELECT string_agg(concat_ws(' ', classid, objid, objsubid, mode), ', ' ORDER BY objid)
    FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()};

sub session { return PgHaWire->new($router->port, from => own_address())->must(@_); }
sub direct { return PgHaWire->new($cluster->node($primary)->{port})->must(@_); }
sub others { return grep { $_ ne $primary } $cluster->names; }

sub wait_for_standbys {
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for others();
    return;
}

sub start_cluster {
    $cluster = PgHaCluster->new(@_, settings => "pg_ha.lease_duration = '4s'\npg_ha.min_sync_standbys = 1\n"
            . "pg_ha.drain_timeout = '2s'\nmax_connections = 60\npg_ha.reclaim_timeout = '5min'\n"
            . "pg_ha.on_lost_transaction = error\n");
    $cluster->start_all;
    wait_for_standbys();
    direct('CREATE ROLE slow LOGIN', 'CREATE TABLE t (v text)', 'CREATE EXTENSION tcn',
        'CREATE TABLE watched (id int PRIMARY KEY)', q{CREATE TRIGGER news AFTER INSERT ON watched
            FOR EACH ROW EXECUTE FUNCTION triggered_change_notification(slow)});
    $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 120)]);
    return;
}

sub switch_over {
    $cluster->switch_over($primary);
    $primary = $cluster->wait_primary(others());
    return;
}

sub wait_event {
    my ($event, $count) = @_;
    my $sql = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$event' AND backend_type = 'client backend'";
    $cluster->until_true(60, "$count backends wait for $event", sub { $cluster->sql($primary, $sql) == $count });
    return;
}

# Its router cannot log it in again until admit_slow_session().
sub slow_session {
    my ($through) = @_;
    my $session = PgHaWire->new($through->port, user => 'slow')->must('LISTEN slow', 'SELECT pg_advisory_lock(9)');
    direct('ALTER ROLE slow CONNECTION LIMIT 0');
    return $session;
}
sub admit_slow_session { return direct('ALTER ROLE slow CONNECTION LIMIT -1'); }

# PostgreSQL holds the notification back while the transaction is open.
sub session_with_unread_notification {
    my $session = session('LISTEN unread', 'SELECT pg_advisory_lock(5)', 'BEGIN', 'TABLE t');
    direct(q{NOTIFY unread, 'last'});
    return $session;
}

start_cluster();

# The waiter takes the pool's only backend whenever it can.
my $pool = PgHaRouter->new($cluster, options => [qw(--wait-timeout 120 --pool-mode transaction --pool-size 1)]);
my ($holder, $waiter) = map { PgHaWire->new($pool->port) } 1, 2;
$holder->must('LISTEN news', 'SELECT pg_advisory_lock(1), pg_advisory_lock(1), pg_advisory_lock_shared(-1, 2)');
my $listener = session('LISTEN news', 'LISTEN "Other ""news"""', 'LISTEN gone', 'UNLISTEN gone');
$waiter->put(simple('SELECT pg_advisory_lock(1)'));

# The two sessions have sent nothing since the change.
sub state_has_survived {
    my ($change) = @_;
    safety(is(direct()->value('SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(-1, 2)'), 'f|f',
        "after $change, no other session gets the locks"));
    direct(q{NOTIFY gone, 'no'}, q{NOTIFY news, 'one'}, q{NOTIFY "Other ""news""", 'two'});
    is($listener->notifications(2), 'one two', 'an idle listener gets the notifications of its channels');
    is($holder->notifications(1), 'one', 'also in a pool');
    ok(!$listener->was_own_notification, 'which it does not take for its own');
    is($holder->value($own_locks), '0 1 1 ExclusiveLock, 4294967295 2 2 ShareLock', 'the holder has its locks');
    ok(!$waiter->has_input(0), 'a session that waited for one of them still waits');
    return;
}

sub recognizes_own_notification {
    my ($session) = @_;
    $session->must('LISTEN own', 'NOTIFY own', 'UNLISTEN own')->notifications(1);
    return $session->was_own_notification;
}
ok(recognizes_own_notification($holder), 'in a pool, a listener recognizes its own notification by its process ID');

# -- a job that works under a new lock must not prolong the drain
{
    my $job = session('SELECT pg_advisory_lock(20)');
    my $observer = direct();
    my $operator = direct()->put(simple('SELECT ha_switchover()'));
    my $old = $primary;
    $cluster->until_true(60, 'the drain is in its second half, or over', sub {
        $observer->value(q{SELECT count(*) FROM pg_stat_get_activity(NULL)
            WHERE query = 'SELECT ha_switchover()' AND clock_timestamp() > query_start + '1.9 s'}) ne '0';
    });
    isnt($job->must('BEGIN')->member, $old, 'its next transaction begins on the new primary');
    is($job->must('COMMIT')->value('SELECT pg_advisory_unlock(20)'), 't', 'with its lock');
    $operator->answer;
    $primary = $cluster->wait_primary(others());
    wait_for_standbys();
}

# -- a switchover
my $slow = slow_session($pool);
my %squatters = map { $_ => PgHaWire->new($cluster->node($_)->{port})->must('SELECT pg_advisory_lock(9)') } others();
my $open = session_with_unread_notification();
my $running = session('SELECT pg_advisory_lock(3)', 'LISTEN busy')
    ->put(simple("SELECT 7; SELECT pg_sleep(60) WHERE current_setting('pg_ha.node_name') = '$primary'"));
my $unlocking = session('SELECT pg_advisory_lock(4)')->put(simple('SELECT pg_advisory_unlock(4), pg_sleep(60)'));
my $pinned = session('LISTEN news', 'CREATE TEMP TABLE own ()');
my $direct_waiter = direct('BEGIN')->put(simple('SELECT pg_advisory_lock(1)'));
wait_event(@$_) for [ 'PgSleep', 2 ], [ 'advisory', 2 ];
direct(q{NOTIFY busy, 'meanwhile'});
is(direct()->value('SELECT reason_code FROM ha_routed_sessions WHERE NOT survives_switchover'), 'temporary_objects',
    'ha_routed_sessions shows which sessions survive');
switch_over();
safety(like($direct_waiter->answer, qr/^(?:FATAL 57P01; )?closed\z/, 'a waiter on the old primary gets no lock'));
is($pinned->answer, 'FATAL 57P01; closed', 'a listener with other state that cannot move ends');
is($unlocking->answer, 'closed', 'so does a session whose unfinished request has released a lock');
is($running->answer, '7; SELECT 1; SELECT 0; ready I', 'any other request of a lock holder is repeated');
is($running->notifications(1), 'meanwhile', 'also if a notification has followed a part of its answer');
is($open->query('COMMIT'), 'ERROR 40001; ready I', 'a transaction that outlasts the drain fails');
is($open->notifications(1), 'last', 'and its session gets the notification that it had not read');

is($squatters{$primary}->query('SELECT pg_advisory_unlock(9)'), 'FATAL 08006; closed',
    'a session cannot use a reserved lock that it has taken on the standby');
undef %squatters;
my @rivals = map { direct()->put(simple("SELECT pg_try_advisory_$_(9)")) } qw(lock xact_lock_shared);
my @notifiers = map { direct()->put(simple($_)) } q{NOTIFY slow, 'a'}, q{SELECT pg_notify('slow', 'b')},
    'INSERT INTO watched VALUES (1)';
my @reapers = map { direct()->put(simple($_)) } q{SELECT count(*) FROM pg_locks WHERE objid = 9 AND granted},
    'SELECT pg_blocking_pids(0)';
wait_event('Extension', 8);    # with $waiter
is(direct()->query('INSERT INTO t VALUES (1)'), 'INSERT 0 1; ready I', 'other commits do not wait for a late session');
is(PgHaWire->new($cluster->node($primary)->{port}, database => 'template1')->value('SELECT pg_try_advisory_lock(9)'),
    't', 'nor do other databases');
admit_slow_session();
safety(is($_->answer, 'f; SELECT 1; ready I', 'a rival waits for the late holder, and gets no lock')) for @rivals;
is(join(' ', sort split / /, $slow->notifications(3)), q{"watched",I,"id"='1' a b},
    'NOTIFY, pg_notify() and a trigger in C wait for the late listener');
safety(is($reapers[0]->answer, '1; SELECT 1; ready I', 'pg_locks never shows a moving session without its lock'));
is($open->value($own_locks), '0 5 1 ExclusiveLock', 'a session keeps its lock although its transaction has failed');
state_has_survived('a switchover');
ok(recognizes_own_notification($_), 'a listener recognizes its own notification after a move') for $listener, $holder;
undef $_ for $slow, $open, $running, @rivals, @notifiers, @reapers;
end_short_form();

# -- a switchover that is given up, because the successor does not replay
wait_for_standbys();
my ($successor) = others();
$cluster->poll($primary, "SELECT obstacle IS NULL FROM ha_switchover_check('$successor')", 't', 'it can begin');
my $startup = $cluster->process($successor, 'startup');
my $backend = $holder->value('SELECT pg_backend_pid()');
kill 'STOP', $startup;
is(direct()->query("SELECT ha_switchover('$successor')"), 'ERROR HA008; ready I', 'a switchover is given up');
kill 'CONT', $startup;
state_has_survived('that');
isnt($holder->value('SELECT pg_backend_pid()'), $backend, 'the holder had left its backend');

# -- a fast shutdown
wait_for_standbys();
my ($old, $bystander, $sender) = ($primary, direct(), session('BEGIN', q{NOTIFY news, 'drained'}));
$cluster->request_stop($old, 'fast');
$bystander->answer;
is($sender->query('COMMIT'), 'COMMIT; ready I', 'a transaction notifies during a fast shutdown');
is($_->notifications(1), 'drained', 'and a listener gets it') for $listener, $holder;
$primary = $cluster->wait_primary(others());
state_has_survived('a fast shutdown');
$cluster->wait_gone($old);
$cluster->start($old);

# -- a smart shutdown
wait_for_standbys();
$cluster->request_stop($old = $primary, 'smart');
$primary = $cluster->wait_primary(others());
state_has_survived('a smart shutdown');
kill 'INT', $cluster->postmaster($old);
$cluster->wait_gone($old);
$cluster->start($old);

# -- a restart of the primary, which keeps its role
wait_for_standbys();
direct('SELECT ha_pause()');
$cluster->stop($primary);
$cluster->start($primary);
$cluster->wait_primary($primary);
state_has_survived('a restart in maintenance mode');
direct('SELECT ha_resume()');

is($holder->value('SELECT pg_advisory_unlock(1) FROM generate_series(1, 3)'), 't; t; f', 'a lock keeps its count');
is($waiter->answer, '; SELECT 1; ready I', 'and then passes to the waiter');
undef $_ for $holder, $listener, $waiter;

# -- sessions that cannot reclaim their state
wait_for_standbys();
($successor) = others();
$cluster->sql($successor, $_) for q{ALTER SYSTEM SET pg_ha.reclaim_timeout = '200ms'}, 'SELECT pg_reload_conf()';
my $squatter = PgHaWire->new($cluster->node($successor)->{port})->must('SELECT pg_advisory_lock(8)');
($slow, $holder) = (slow_session($router), session('SELECT pg_advisory_lock(8)'));
$cluster->switch_over($primary, $successor);
$primary = $cluster->wait_primary($successor);
is($holder->answer, 'FATAL 08006; closed', 'a session ends if its lock was taken on the standby');
is(direct()->value('SELECT pg_try_advisory_xact_lock(9)'), 't', 'a lock is free after pg_ha.reclaim_timeout');
admit_slow_session();
is($slow->answer, 'FATAL 08006; closed', 'and its late holder ends, although the lock is free again');
like($slow->error('H'), qr/pg_ha\.reclaim_timeout/, 'with a hint');

# -- sessions that return one by one, each within the timeout
wait_for_standbys();
($successor) = others();
$cluster->sql($successor, $_) for q{ALTER SYSTEM SET pg_ha.reclaim_timeout = '1500ms'}, 'SELECT pg_reload_conf()';
my @roles = map { "slow$_" } 1 .. 20;
direct(map { "CREATE ROLE $_ LOGIN" } @roles);
my @stragglers = map { PgHaWire->new($router->port, user => $_)->must('LISTEN news') } @roles;
direct(map { "ALTER ROLE $_ CONNECTION LIMIT 0" } @roles);
$cluster->switch_over($primary, $successor);
$primary = $cluster->wait_primary($successor);
my ($admin, $notifier) = (direct(), direct()->put(simple('NOTIFY news')));
$admin->must('ALTER ROLE ' . shift(@roles) . ' CONNECTION LIMIT -1') while @roles && !$notifier->has_input(0.6);
ok(scalar @roles, 'stragglers cannot extend the wait without limit');
$cluster->end;

SKIP: {
    my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`', 4) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'reservations_ignored,last_notifications_dropped';
    start_cluster(bindir => $planted);
    ($slow, $open) = (slow_session($router), session_with_unread_notification());
    switch_over();
    is(direct(q{NOTIFY slow, 'lost'})->value('SELECT pg_try_advisory_xact_lock(9)'), 't',
        'control: without the wait, a rival gets the lock');
    is(direct()->value('SELECT count(*) FROM pg_locks WHERE objid = 9'), 0, 'control: and pg_locks lacks it');
    admit_slow_session();
    is($slow->must(q{NOTIFY slow, 'next'})->notifications(1), 'next', 'control: and a notification is lost');
    is($open->must('ROLLBACK', q{NOTIFY unread, 'next'})->notifications(1), 'next',
        'control: without the last read of the queue, a notification is lost');
}

done_testing();
