# SPDX-License-Identifier: PostgreSQL
#
# What the end of a lease spares: every session if the lease returns in time, the caller of a switchover, and an
# operator who rescues rows. t/partition/replaced_primary.pl checks which sessions end.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHttp;
use PgHaManual;
use PgHaRouter;
use PgHaWire qw(message simple sync);
use Test::More;
use Time::HiRes qw(time);

my $cluster;

sub session {
    my ($name, $user, @statements) = @_;
    return PgHaWire->new($cluster->node($name)->{port}, user => $user)->must(@statements);
}

sub start_cluster {
    my ($fence_wait, @options) = @_;
    $cluster = PgHaCluster->new(@options, settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = $fence_wait\n");
    if ($cluster->names == 1) { $cluster->start_first; }
    else { $cluster->start_all; }
    $cluster->sql('london', $_) for 'CREATE ROLE app LOGIN', 'CREATE TABLE t AS SELECT 7 AS id',
        'GRANT ALL ON t TO app', q{SELECT lo_from_bytea(4711, 'large')}, 'CREATE SEQUENCE numbers';
    return;
}

# The pause keeps the standbys from electing when they resume.
sub lose_majority {
    $cluster->sql('london', 'SELECT ha_pause()');
    $cluster->freeze($_) for qw(paris rome);
    $cluster->poll('london', 'SELECT ha_is_primary()', 'f', 'the lease has ended');
    return;
}

sub regain_majority {
    $cluster->thaw($_) for qw(paris rome);
    $cluster->poll('london', 'SELECT ha_is_primary()', 't', 'the lease is back');
    return;
}

sub let_pass {
    my ($seconds) = @_;
    my $end = time + $seconds;
    $cluster->until_true(60, "$seconds s have passed", sub { time > $end });
    return;
}

subtest 'a lease that returns within the fence wait ends no session' => sub {
    start_cluster(q{'5min'});
    my $router = PgHaRouter->new($cluster);
    my @holders = map { ($_->must('SELECT pg_advisory_lock_shared(1)', 'LISTEN news')) }
        session('london', 'app'), PgHaWire->new($router->port, user => 'app');
    my $report = session('london', 'app', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'TABLE t');
    my $idle = session('london', 'app', 'SELECT pg_advisory_lock_shared(1)');
    lose_majority();
    $_->put(sync) for @holders;
    $report->put(simple('TABLE t'));
    ok(!$_->has_input(0.5), 'a request waits for the lease') for @holders, $report;
    $holders[0]->cancel;
    regain_majority();
    is($_->answer, 'ready I', 'a holder gets its answer') for @holders;
    is($report->answer . '; ' . $report->query('COMMIT'), '7; SELECT 1; ready T; COMMIT; ready I',
        'a report continues');
    is($idle->value(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'}), 3, 'all locks are still held');
    $cluster->end;
};

subtest 'a longer loss of the majority' => sub {
    start_cluster(-1, http => 1);
    my $router = PgHaRouter->new($cluster);
    my $movable = PgHaWire->new($router->port, user => 'app')->must('TABLE t', q{SET work_mem = '7MB'});
    my $on_standby = session('paris', 'app', 'SELECT pg_advisory_lock(1)');
    my $report = session('london', 'app', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'TABLE t');
    my $stale_report = session('london', 'app', 'SET pg_ha.fence_reads = off',
        'BEGIN ISOLATION LEVEL REPEATABLE READ', 'LOCK TABLE t IN ACCESS SHARE MODE', 'TABLE t');
    my $processes = q{SELECT string_agg(pid::text, ' ' ORDER BY pid) FROM pg_stat_activity
        WHERE backend_type IN ('checkpointer', 'walsender', 'autovacuum launcher')};
    my $other_processes = $cluster->sql('london', $processes);
    lose_majority();
    is($report->answer, 'FATAL 57P01; closed', 'a report is disconnected');
    is($stale_report->value('TABLE t'), 7, 'unless it has fence_reads = off');
    is(PgHaHttp::status($cluster, 'london', '/primary'), 503, 'the HTTP check answers');

    my $operator = session('london', 'postgres');
    is($operator->query('TABLE t'), 'ERROR 25006; ready I', "an operator's read is refused");
    like($operator->error('H'), qr/set pg_ha\.fence_reads to off/, 'the hint says how to rescue rows');
    my $lo_open = message('F', pack 'N n n n N/a* N/a* n', 952, 1, 0, 2, 4711, 0x40000, 0);
    is($operator->request($lo_open), 'ERROR 25006; ready I', 'a fast-path call opens no large object');
    let_pass(2);
    is($operator->must('SET pg_ha.fence_reads = off')->value('TABLE t'), 7, 'the operator stays, and follows the hint');
    my @dump = ("$cluster->{bindir}/pg_dump", qw(-h 127.0.0.1 -U postgres -p), $cluster->node('london')->{port});
    isnt((PgHaCluster::run_command(60, @dump))[0], 0, 'pg_dump fails');
    my ($rescue) = PgHaManual::commands_of('docs/failover.md', 'Rescuing rows from a fenced primary');
    my ($status, $dump) = PgHaCluster::run_command(60, 'sh', '-c', 'cd ' . $cluster->dir . ' && '
        . ($rescue->{text} =~ s/pg_dump (.*) app\s*\z/@dump $1 postgres/r) . ' && cat rescued.sql');
    like("$status $dump", qr/\A0 .*^7$/ms, 'and rescues the rows with fence_reads = off');

    regain_majority();
    is($stale_report->query('COMMIT'), 'COMMIT; ready I', 'that report ends as usual');
    is($movable->value(q{SELECT id, current_setting('work_mem') FROM t}), '7|7MB', 'a routed session has continued');
    is($on_standby->value('SELECT 1'), 1, 'so has a holder on a standby');
    is($cluster->sql('london', $processes), $other_processes, 'and each process that has no client');

    # -- the promotion takes longer than the fence wait
    $cluster->sql('london', 'SELECT ha_resume()');
    for my $standby (qw(paris rome)) {
        $cluster->sql($standby, $_)
            for q{ALTER SYSTEM SET pg_ha.promotion_command = 'sleep 1'}, 'SELECT pg_reload_conf()';
    }
    $cluster->wait_ready('london');
    my $caller = session('london', 'postgres', 'SELECT pg_advisory_lock(2)', q{SET pg_ha.fence_wait = '100ms'});
    like($caller->query(q{SELECT ha_switchover('paris')}), qr/\Ahanded over.*; SELECT 1; ready I\z/,
        'the caller of a switchover gets its answer, although it holds a lock');
    $cluster->end;
};

subtest 'a stall of a server that needs no other vote ends no session' => sub {
    start_cluster(-1, nodes => ['london']);
    my $holder = session('london', 'app', 'SELECT pg_advisory_lock(1)');
    $cluster->freeze('london');
    $holder->put(simple('TABLE t'));
    let_pass(2);
    $cluster->thaw('london');
    is($holder->answer, '7; SELECT 1; ready I', 'a read that has arrived meanwhile is answered');
    ok(!$holder->has_input(1), 'and the session stays');
    $cluster->end;
};
done_testing();
