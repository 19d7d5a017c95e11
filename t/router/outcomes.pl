# SPDX-License-Identifier: PostgreSQL
#
# Requests that are in flight when the primary or the link to it fails. A committed request gets its normal answer, an
# uncommitted one is repeated or fails with 40001, and no error follows a commit. The table has no key, so it shows a
# request that has run twice. The sessions outlive their transactions here; lost_transactions.pl has the defaults.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use IO::Select;
use IO::Socket::INET;
use PgHaCluster;
use PgHaRouter;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(message simple parse run_prepared extended sync);
use Test::More;

my $settings = "pg_ha.lease_duration = '2s'\npg_ha.min_sync_standbys = 1\nmax_prepared_transactions = 10\n"
    . "pg_ha.on_lost_transaction = error\npg_ha.replay_transactions = off\n";
my ($cluster, $router, $primary);
my $round = 0;

# A failover is possible before the old primary has rejoined, but the next fault needs both standbys.
sub wait_for_standbys {
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    return;
}

sub start_cluster {
    $cluster = PgHaCluster->new(settings => $settings, more_ports => 1, @_);
    $cluster->start_all;
    wait_for_standbys();
    $cluster->sql($primary, <<'END');
CREATE TABLE t (v text DEFAULT current_setting('application_name'));
CREATE PROCEDURE twice() LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO t DEFAULT VALUES; COMMIT; INSERT INTO t DEFAULT VALUES; END';
CREATE FUNCTION flush_and_wait() RETURNS text LANGUAGE plpgsql
    AS 'BEGIN RAISE NOTICE ''flush''; RETURN pg_advisory_xact_lock_shared(1); END';
CREATE SEQUENCE s;
CREATE EXTENSION seg;
ALTER FUNCTION gseg_consistent VOLATILE;
CREATE TABLE shapes (v seg);
CREATE INDEX ON shapes USING gist (v);
CREATE EXTENSION dblink;
CREATE EXTENSION file_fdw;
CREATE EXTENSION pgcrypto;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE outside (v text) SERVER files OPTIONS (filename '/dev/null')
END
    $router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]);
    $cluster->sql($primary, sprintf <<'END', $router->port);
CREATE EXTENSION postgres_fdw;
CREATE SERVER routed FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '%d', dbname 'postgres');
CREATE USER MAPPING FOR CURRENT_USER SERVER routed;
CREATE FOREIGN TABLE remote (v text DEFAULT current_setting('application_name')) SERVER routed OPTIONS (table_name 't')
END
    return;
}

my $insert = 'INSERT INTO t DEFAULT VALUES';
my $blocked = 'INSERT INTO t SELECT FROM pg_advisory_xact_lock_shared(1)';
my $call_of_version = message('F', pack 'N n n n', 89, 0, 0, 0);
my $inserted = 'INSERT 0 1; ready I';
my $unknown = 'FATAL 08007; closed';
my $c_function = 'SELECT dblink_get_connections()';

# A case has its name, the statements before, the request in flight, the answer, the rows in the end, and options.
# In these cases, the standbys have the commit.
my @committed = (
    [ 'simple INSERT', [], simple($insert), $inserted, 1, types => 'CZ' ],
    [ 'simple RETURNING', [], simple("$insert RETURNING 7"), "7; $inserted", 1, types => 'TDCZ' ],
    [ 'extended INSERT', [], extended($insert) . sync, $inserted, 1, types => '12nCZ' ],
    [ 'extended RETURNING', [], extended("$insert RETURNING 7") . sync, "7; $inserted", 1, types => '12TDCZ' ],
    [ 'new prepared statement', [], parse('p', $insert) . run_prepared('p') . sync, $inserted, 2,
        then => [ 'EXECUTE p' => $inserted ] ],
    [ 'simple COMMIT', [ 'BEGIN', $insert ], simple('COMMIT'), 'COMMIT; ready I', 1, types => 'CZ' ],
    [ 'extended COMMIT', [ 'BEGIN', $insert ], extended('COMMIT') . sync, 'COMMIT; ready I', 1, types => '12nCZ' ],
    [ 'whole transaction', [], simple("BEGIN; $insert; COMMIT"), 'BEGIN; INSERT 0 1; COMMIT; ready I', 1 ],
    [ 'two statements', [], simple("$insert; $insert"), "INSERT 0 1; $inserted", 2 ],
    [ 'batch', [], extended($insert) x 2 . sync, "INSERT 0 1; $inserted", 2 ],
    [ 'pipeline', [], extended($insert) . sync . simple($insert), $inserted, 2, then => [ undef, $inserted ] ],
    [ 'commit without repeats', ['SET pg_ha.repeat_requests = off'], simple($insert), $inserted, 1 ],
    [ 'SELECT that writes', [], simple("WITH w AS ($insert) SELECT 7"), '7; SELECT 1; ready I', 1 ],
    [ 'EXECUTE', ["PREPARE p AS $insert"], simple('EXECUTE p'), $inserted, 1 ],
    [ 'DO', [], simple("DO 'BEGIN $insert; END'"), 'DO; ready I', 1 ],
    [ 'CREATE TABLE AS', ['DROP TABLE IF EXISTS made'], simple('CREATE TABLE made AS SELECT 1'), 'SELECT 1; ready I', 0,
        then => [ 'TABLE made' => '1; SELECT 1; ready I' ] ],
    [ 'COPY', [], simple('COPY t FROM STDIN') . message('d', "copied\n") . message('c'), 'copy', 0,
        then => [ undef, 'COPY 1; ready I' ] ],
    (map { [ "RETURNING of $_ bytes", [], simple("$insert RETURNING repeat('x', $_)"), 'x' x $_ . "; $inserted", 1 ] }
        900, 1000),
    [ 'large RETURNING', [], simple("$insert RETURNING repeat('x', 70000)"), "70000 bytes; $inserted", 1 ],
    [ 'SET LOCAL', [ 'BEGIN', 'SET LOCAL app.tenant = 7', $insert ], simple('COMMIT'), 'COMMIT; ready I', 1 ],
    [ 'nextval', [q{SELECT setval('s', 6)}], simple(q{INSERT INTO t SELECT FROM nextval('s')}), $inserted, 1,
        then => [ 'SELECT lastval()' => '7; SELECT 1; ready I' ] ],
    [ 'commit with an effect', [ 'BEGIN', $c_function, $insert ], simple('COMMIT'), 'COMMIT; ready I', 1 ],
    [ 'commit of a setting', [ 'BEGIN', 'SET app.tenant = 7', $insert ], simple('COMMIT'), 'closed', 1 ],
    [ 'commit of a hidden setting', [ 'BEGIN', 'SET work_mem = 99', 'SET LOCAL work_mem TO DEFAULT', $insert ],
        simple('COMMIT'), 'closed', 1 ],
    [ 'SET LOCAL TO DEFAULT', [ 'SET work_mem = 99', 'BEGIN', 'SET LOCAL work_mem TO DEFAULT', $insert ],
        simple('COMMIT'), 'COMMIT; ready I', 1, then => [ 'SHOW work_mem' => '99kB; SHOW; ready I' ] ],
    [ 'COMMIT AND CHAIN', [ 'BEGIN', $insert ], simple('COMMIT AND CHAIN'), 'closed', 1 ],
    [ 'procedure that commits', [], simple('CALL twice()'), 'closed', 1 ],
    [ 'statement after COMMIT', [], simple("BEGIN; $insert; COMMIT; $insert"), 'closed', 1 ],
    [ 'query after an Execute', [ 'BEGIN', $insert ], extended('COMMIT') . simple($insert), 'closed', 1 ],
    [ 'write after a read', [], simple('SELECT 1') . simple($insert), '1; SELECT 1; ready I', 1,
        then => [ undef, $inserted ] ],
    [ 'PREPARE TRANSACTION', [ 'BEGIN', $insert ], simple(q{PREPARE TRANSACTION 'a'}), 'closed', 1,
        finish => q{COMMIT PREPARED 'a'} ],
    [ 'COMMIT PREPARED', [ 'BEGIN', $insert, q{PREPARE TRANSACTION 'b'} ], simple(q{COMMIT PREPARED 'b'}),
        'closed', 1 ],
);

# These wait for a lock that exists only on the old primary.
my @running = (
    [ 'running simple query', [], simple($blocked), $inserted, 1, types => 'CZ' ],
    [ 'running extended query', [], extended("$blocked RETURNING 7") . sync, "7; $inserted", 1, types => '12TDCZ' ],
    [ 'start of a transaction', [], simple("BEGIN; $blocked"), 'BEGIN; INSERT 0 1; ready T', 1,
        then => [ COMMIT => 'COMMIT; ready I' ] ],
    [ 'inside a transaction', [ 'BEGIN', $insert ], simple($blocked), 'ERROR 40001; ready E', 0,
        then => [ 'SELECT 1' => 'ERROR 25P02; ready E', ROLLBACK => 'ROLLBACK; ready I' ] ],
    [ 'after a savepoint', [ 'BEGIN', $insert, 'SAVEPOINT s' ], extended($blocked) . sync, 'ERROR 40001; ready E', 0,
        then => [ 'ROLLBACK TO s' => 'ERROR 40001; ready E', COMMIT => 'ROLLBACK; ready I' ] ],
    [ 'partly delivered result', [], simple("SELECT repeat('x', 70000) UNION ALL SELECT flush_and_wait()"),
        '70000 bytes; ERROR 40001; ready I', 0 ],
    [ 'repeats forbidden', ['SET pg_ha.repeat_requests = off'], simple($blocked), $unknown, 0 ],
    [ 'external effects', [], simple("COPY (SELECT 1) TO PROGRAM 'cat >>../effects'; $blocked"), $unknown, 0 ],
    [ 'volatile C function', [$c_function], simple("$c_function; $blocked"), $unknown, 0 ],
    [ 'effect of an earlier transaction', [ $c_function, 'TABLE outside' ], simple($blocked), $inserted, 1 ],
    [ 'effect earlier in the block', [ 'BEGIN', $c_function ], simple($blocked), $unknown, 0 ],
    [ 'repeatable library', ['SET pg_ha.repeatable_libraries = dblink'], simple("$c_function; $blocked"),
        "NULL; SELECT 1; $inserted", 1 ],
    [ 'volatile index function', [], simple("$blocked WHERE NOT EXISTS (SELECT FROM shapes WHERE v && '1')"),
        $inserted, 1, start => 'SET enable_seqscan = off' ],
    [ 'foreign table', ['TABLE outside'], simple("TABLE outside; $blocked"), $unknown, 0 ],
    [ 'commit through postgres_fdw', [], simple("BEGIN; INSERT INTO remote DEFAULT VALUES; COMMIT; $blocked"),
        $unknown, 1 ],
    [ 'random bytes', ['SELECT gen_random_bytes(1)'], simple($blocked), $inserted, 1 ],
    [ 'running pipeline', [], simple($blocked) . extended($insert) . sync, $inserted, 2, then => [ undef, $inserted ] ],
);

# These have committed on the old primary only.
my @unreplicated = (
    [ 'unreplicated INSERT', [], simple("$insert RETURNING 7"), "7; $inserted", 1, types => 'TDCZ' ],
    [ 'unreplicated COMMIT', [ 'BEGIN', $insert ], simple('COMMIT'), 'ERROR 40001; ready I', 0 ],
    [ 'COMMIT with a foreign table', [ 'BEGIN', 'TABLE outside', $insert ], simple('COMMIT'), $unknown, 0 ],
    [ 'unreplicated procedure', [], simple('CALL twice()'), 'CALL; ready I', 2 ],
    [ 'unreplicated PREPARE', [ 'BEGIN', $insert ], simple(q{PREPARE TRANSACTION 'c'}), 'ERROR 40001; ready I', 0 ],
    [ 'unreplicated COMMIT PREPARED', [ 'BEGIN', $insert, q{PREPARE TRANSACTION 'd'} ], simple(q{COMMIT PREPARED 'd'}),
        'COMMIT PREPARED; ready I', 1 ],
);

# In these, the server waits for the client.
my @idle = (
    [ 'idle, then ROLLBACK', [ 'BEGIN', $insert ], '', undef, 0, then => [ ROLLBACK => 'ROLLBACK; ready I' ] ],
    [ 'idle, then COMMIT', [ 'BEGIN', $insert ], '', undef, 0, then => [ COMMIT => 'ERROR 40001; ready I' ] ],
    [ 'idle after an effect', [ 'BEGIN', $c_function ], '', undef, 0, then => [ COMMIT => $unknown ] ],
    [ 'idle, then a fast-path call', [ 'BEGIN', $insert ], '', undef, 0,
        then => [ \$call_of_version => 'ERROR 40001; ready E', ROLLBACK => 'ROLLBACK; ready I' ] ],
    [ 'unfinished COPY', [], '', undef, 0, start => 'COPY t FROM STDIN', then => [ undef, 'ERROR 40001; ready I' ] ],
    [ 'idle, then a retry', [ 'BEGIN', $insert ], '', undef, 1,
        then => [ $insert => 'ERROR 40001; ready E', ROLLBACK => 'ROLLBACK; ready I', $insert => $inserted ] ],
);

sub open_sessions {
    return map {
        my ($name, $before, $request, $answer, $rows, %options) = @$_;
        my $session = PgHaWire->new($router->port, application_name => "$round $name")->must(@$before);
        $session->query($options{start}) if $options{start};
        +{ name => $name, session => $session, request => $request, answer => $answer, rows => $rows, %options };
    } @_;
}

# Returns the backends, once they all wait for this event.
sub send_requests {
    my ($event, @cases) = @_;
    $_->{session}->put($_->{request}) for @cases;
    my $names = join ',', map { "'$round $_->{name}'" } @cases;
    my $query = "SELECT pid FROM pg_stat_activity WHERE wait_event = '$event' AND application_name IN ($names)";
    my @pids;
    $cluster->until_true(60, "all requests wait for $event",
        sub { @pids = split /\n/, $cluster->sql($primary, $query); @pids == @cases });
    return @pids;
}

sub signal_senders {
    kill $_[0], split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
    return;
}

# Stops the backends between their commit and their answer, and returns them.
sub commit_without_answer {
    my @cases = @_;
    signal_senders('STOP');
    my @backends = send_requests('SyncRep', @cases);
    kill 'STOP', @backends;
    signal_senders('CONT');
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($primary, "SELECT count(*) FROM pg_stat_replication WHERE flush_lsn >= '$end'", 2,
        'the standbys have the commits');
    return @backends;
}

sub rows_of { return $cluster->sql($primary, "SELECT count(*) FROM t WHERE v = '$round $_[0]{name}'"); }

sub check {
    my ($event, @cases) = @_;
    for my $case (@cases) {
        my ($session, $name) = ($case->{session}, "$event, $case->{name}");
        is($session->answer, $case->{answer}, "$name: $case->{answer}") if defined $case->{answer};
        is($session->types, $case->{types}, "$name: each message arrives once") if $case->{types};
        my @steps = @{ $case->{then} // [] };
        while (my ($sql, $expected) = splice @steps, 0, 2) {
            my $request = ref $sql ? $$sql : defined $sql ? simple($sql) : '';
            is($session->request($request), $expected, "$name: then $expected");
        }
        is($session->query('SELECT 1'), '1; SELECT 1; ready I', "$name: the session continues")
            if !grep { ($_ // '') =~ /closed\z/ } $case->{answer}, @{ $case->{then} // [] };
        $cluster->sql($primary, $case->{finish}) if $case->{finish};
        safety(is(rows_of($case), $case->{rows}, "$name: rows"));
    }
    return;
}

sub lock_holder { return PgHaWire->new($cluster->node($primary)->{port})->must('SELECT pg_advisory_lock(1)'); }
sub interrupted { return $router->metric(qq{pg_ha_router_interrupted_requests_total{outcome="$_[0]"}}); }

# Returns the old primary.
sub fail_over {
    my ($method) = @_;
    my $old = $primary;
    $cluster->$method($old);
    $primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    return $old;
}

start_cluster();

# -- the primary fails
for my $fault ([ 'kill -9', 'kill_everything', 'start' ], [ 'freeze', 'freeze', 'thaw' ]) {
    my ($event, $break, $repair) = @$fault;
    $round++;
    my $holder = lock_holder();
    my @groups = map { [ open_sessions(@$_) ] } \@running, \@committed, \@unreplicated, \@idle;
    send_requests('advisory', @{ $groups[0] });
    commit_without_answer(@{ $groups[1] });
    signal_senders('STOP');
    send_requests('SyncRep', @{ $groups[2] });
    my $old = fail_over($break);
    check($event, map { @$_ } @groups);
    is(PgHaCluster::read_file($cluster->dir . '/effects'), "1\n" x $round, "$event: the program has run once");
    end_short_form();
    $cluster->$repair($old);
    wait_for_standbys();
}
cmp_ok(interrupted($_), '>', 0, "$_ requests are counted") for qw(committed repeated failed);

# -- the primary changes twice before the router can ask
{
    $round++;
    my @answered = open_sessions(@committed[ 0 .. 6 ]);
    my @lost = open_sessions(@unreplicated);
    commit_without_answer(@answered);
    signal_senders('STOP');
    send_requests('SyncRep', @lost);
    kill 'STOP', $router->pid;
    my $old = fail_over('kill_everything');
    $cluster->start($old);
    wait_for_standbys();
    fail_over('switch_over');
    kill 'CONT', $router->pid;
    check('two failovers', @answered, @lost);
    wait_for_standbys();
}

# -- the search starts at a WAL segment that follows a switch, and a commit with synchronous_commit = off is lost
{
    $round++;
    my $holder = lock_holder();
    my ($unsafe) = open_sessions([ 'lost commit', ['SET synchronous_commit = off'], '', undef, 0 ]);
    $cluster->sql($primary, 'SELECT pg_switch_wal()');
    my @cases = open_sessions($running[0], $committed[0]);
    send_requests('advisory', $cases[0]);
    commit_without_answer($cases[1]);
    signal_senders('STOP');
    $unsafe->{session}->must($insert);
    send_requests('advisory', { %$unsafe, request => simple($blocked) });
    my $old = fail_over('kill_everything');
    check('WAL switch', @cases);
    check('synchronous_commit = off', { %$unsafe, answer => 'FATAL HA011; closed' });
    $cluster->start($old);
    wait_for_standbys();
}

# -- only the link fails. At SIGUSR1 this relay closes its connections to the router, and the server notices nothing.
sub relay {
    my ($port, $target) = @_;
    my $listener = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port", Listen => 50, ReuseAddr => 1) or die "$!\n";
    my ($select, %peer, @of_router, $cut) = IO::Select->new($listener);
    local $SIG{USR1} = sub { $cut = 1 };
    while (1) {
        if ($cut) {
            $select = IO::Select->new($listener);
            shutdown $_, 2 for splice @of_router;
            $cut = 0;
        }
        for my $socket ($select->can_read(0.05)) {
            if ($socket == $listener) {
                my ($near, $far) = (scalar $listener->accept, IO::Socket::INET->new("127.0.0.1:$target"));
                @peer{ $near, $far } = ($far, $near);
                push @of_router, $near;
                $select->add($near, $far);
            }
            elsif (sysread $socket, my $bytes, 65536) { print { $peer{$socket} } $bytes; }
            else {
                $select->remove($socket);
                shutdown $peer{$socket}, 1;
            }
        }
    }
    return;
}
{
    my $node = $cluster->node($primary);
    my $relay = $cluster->start_program('relay', sub { relay($cluster->{more_ports}[0], $node->{port}) });
    $router->stop;
    $router = do {
        local $node->{port} = $cluster->{more_ports}[0];
        PgHaRouter->new($cluster, hosts => [$primary], options => [qw(--wait-timeout 60)]);
    };
    $round++;
    my $holder = lock_holder();
    my @waiting = open_sessions(@running[ 0, 1 ]);
    my @answered = open_sessions(@committed[ 0 .. 6 ]);
    my @open = open_sessions(@idle);
    my $previous = join ',', send_requests('advisory', @waiting);
    my @stopped = commit_without_answer(@answered);
    kill 'USR1', $relay;
    $cluster->wait_log($primary, qr/its previous backend has not exited/,
        'no session resumes while its old backend could still commit');
    kill 'CONT', @stopped;
    $cluster->poll($primary, "SELECT count(*) FROM pg_stat_activity WHERE pid IN ($previous)", 0,
        'the backends that wait for the lock are terminated');
    undef $holder;
    check('broken link', @waiting, @answered, @open);
}

# -- an acknowledged commit is lost. Its session ends, and one whose commit has survived continues.
sub lose_commit {
    my ($event, $hold_back, $fault) = @_;
    $round++;
    my ($kept, $lost) = open_sessions([ 'replicated commit', [$insert], '', undef, 1 ],
        [ 'lost commit', [], '', undef, 0, answer => 'FATAL HA011; closed' ]);
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($primary, "SELECT count(*) FROM pg_stat_replication WHERE flush_lsn >= '$end'", 2,
        'the standbys have the first commit');
    $hold_back->();
    $lost->{session}->must($insert);
    $fault->();
    $lost->{session}->put(simple('SELECT 1'));
    check($event, $kept, $lost);
    return;
}
$router->stop;
$router = PgHaRouter->new($cluster, options => [qw(--wait-timeout 60)]);
$cluster->sql($primary, q{SELECT ha_set('min_sync_standbys', '0'), ha_set('synchronous', 'off')});
$cluster->poll($primary, 'SHOW synchronous_standby_names', '', 'replication is asynchronous');
lose_commit('asynchronous replication', sub { signal_senders('STOP') },
    sub { $cluster->start(fail_over('kill_everything')) });
wait_for_standbys();

$cluster->sql($primary, q{SELECT ha_set('synchronous', 'on')});
$cluster->poll($primary, q{SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'}, 2,
    'replication is synchronous');
my ($survivor, $other) = grep { $_ ne $primary } $cluster->names;
lose_commit('forced failover', sub { $cluster->hold_stream($primary, $survivor) }, sub {
    # If the primary died first, the other standby could be elected, and pass the commit on.
    $cluster->kill_everything($_) for $other, $primary;
    $cluster->until_true(60, "$survivor is promoted",
        sub { ($cluster->try_sql($survivor, 'SELECT ha_failover(accept_data_loss => true)'))[0] == 0 });
    $primary = $survivor;
});
$cluster->end;

SKIP: {
    my $planted = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`', 1) unless -x "$planted/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'outcome_not_searched';
    start_cluster(bindir => $planted);
    my ($case) = open_sessions($committed[0]);
    commit_without_answer($case);
    fail_over('kill_everything');
    $case->{session}->answer;
    is(rows_of($case), 2, 'control: without the search in the WAL, the row is inserted twice');
}

done_testing();
