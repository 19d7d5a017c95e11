# SPDX-License-Identifier: PostgreSQL
#
# Every kind of statement, on a primary without a majority.  What could be taken for a promise is
# refused with 25006 or not answered.  The rest leaves nothing that anybody relies on.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaSession;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '1s'\npg_ha.fence_wait = '100ms'\n"
    . "max_prepared_transactions = 10\nautovacuum_naptime = '1s'\n");
$cluster->start_all;
my $port = $cluster->node('london')->{port};
$cluster->sql('london', $_) for
    'CREATE SEQUENCE numbers',
    'CREATE TABLE locked (a int)',
    'CREATE TABLE shared (a int)',
    'CREATE TABLE other (a int, b serial)',
    'INSERT INTO other SELECT generate_series(1, 1000)',
    'CREATE TABLE busy (a int) WITH (autovacuum_vacuum_threshold = 1, autovacuum_vacuum_scale_factor = 0)',
    'CREATE MATERIALIZED VIEW seen AS SELECT count(*) FROM other',
    'CREATE PROCEDURE many() LANGUAGE plpgsql AS $$ BEGIN FOR i IN 1..3 LOOP INSERT INTO other VALUES (-i); COMMIT; END LOOP; END $$',
    'CREATE FUNCTION quiet() RETURNS void LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify(\'news\', \'x\'); END $$',
    'SELECT nextval(\'numbers\')',
    'SELECT lo_create(4711)',
    (map { "BEGIN; INSERT INTO ledger VALUES (-1$_, 0); PREPARE TRANSACTION 'early $_'" } 1 .. 2),
    'CHECKPOINT';
$cluster->poll('london', q{SELECT lease_left > interval '0' FROM ha_cluster}, 't', 'lease_left says that the lease runs');
is($cluster->sql('paris', 'SELECT lease_left IS NULL FROM ha_cluster'), 't', 'a standby needs no lease');

# -- transactions are under way when the majority goes
my %open = (
    'COMMIT' => [ 'INSERT INTO other VALUES (-10)', 'COMMIT' ],
    'END' => [ 'INSERT INTO other VALUES (-10)', 'END' ],
    'COMMIT AND CHAIN' => [ 'INSERT INTO other VALUES (-11)', 'COMMIT AND CHAIN' ],
    'RELEASE and COMMIT' => [ 'SAVEPOINT a', 'INSERT INTO other VALUES (-12)', 'RELEASE a', 'COMMIT' ],
    'PREPARE TRANSACTION' => [ 'INSERT INTO other VALUES (-13)', "PREPARE TRANSACTION 'late'" ],
    'COMMIT of a NOTIFY' => [ "NOTIFY news, 'x'", 'COMMIT' ],
    'COMMIT of pg_notify()' => [ 'SELECT quiet()', 'COMMIT' ],
    'COMMIT of nextval()' => [ "SELECT nextval('numbers')", 'COMMIT' ],
    'COMMIT of a logical message' => [ "SELECT pg_logical_emit_message(false, 'p', 'x') IS NULL", 'COMMIT' ],
    'COMMIT of SELECT FOR UPDATE' => [ 'SELECT count(*) FROM (SELECT FROM other WHERE a = 1 FOR UPDATE) AS x', 'COMMIT' ],
    'COMMIT of LOCK TABLE' => [ 'LOCK TABLE locked', 'COMMIT' ],
    'COMMIT of an xid' => [ 'SELECT pg_current_xact_id() IS NULL', 'COMMIT' ],
    'COMMIT of a large object' => [ "SELECT lowrite(lo_open(4711, 131072), 'x')", 'COMMIT' ],
    'COMMIT of a temporary table' => [ 'CREATE TEMP TABLE t (a int) ON COMMIT DROP', 'COMMIT' ],
    'COMMIT of a DDL' => [ 'CREATE TABLE late (a int)', 'COMMIT' ],
    'COMMIT of a read' => [ 'SELECT count(*) FROM ledger', 'COMMIT' ],
    'COMMIT of LOCK TABLE in SHARE mode' => [ 'LOCK TABLE shared IN SHARE MODE', 'COMMIT' ],
);
my %session;
for my $what (keys %open) {
    my @statements = @{ $open{$what} };
    $session{$what} = PgHaSession->new($cluster, "port=$port user=postgres");
    my $text = $session{$what}->ask(join '; ', 'BEGIN', @statements[ 0 .. $#statements - 1 ]);
    unlike($text, qr/ERROR/, "under way: $what");
}
my $reader = PgHaSession->new($cluster, "port=$port user=postgres");
is($reader->ask('SET pg_ha.fence_reads = off; SELECT count(*) FROM ledger'), '0', 'a session that reads with fence_reads = off');
my $deleter = PgHaSession->new($cluster, "port=$port user=postgres");
is($deleter->ask('BEGIN; INSERT INTO busy SELECT generate_series(1, 10000)'), '', 'a session that writes');
my $last_value = $cluster->sql('london', 'SELECT last_value FROM numbers');

my $from = $cluster->log_size('london');
my $pooled = PgHaSession->new($cluster, "port=$port user=postgres");
# The manager worker would end these sessions. The fence must hold without it.
my $manager = $cluster->process('london', 'pg_ha manager');
kill 'STOP', $manager;
my $frozen_at = time;
$cluster->freeze($_) for qw(paris rome);
$cluster->poll('london', 'SELECT ha_is_primary()', 'f', 'the lease has ended');
$cluster->poll('london', 'SELECT lease_left FROM ha_cluster', '00:00:00', 'lease_left says so');

for my $what (sort keys %open) {
    my $text = $session{$what}->ask($open{$what}[-1]);
    like($text, qr/ERROR:  25006/, "$what is refused with 25006");
    $session{$what}->leave;
}

$deleter->ask('ROLLBACK');
kill 'CONT', $manager;

# -- a pool pings after a refused write
my $refusal = $pooled->ask('BEGIN; INSERT INTO other VALUES (-1); ROLLBACK');
my $ping;
$cluster->until_true(30, 'the ping fails', sub { ($ping = $pooled->ask('SELECT 1')) ne '1' });
like($refusal, qr/\AERROR:  25006(?!.*FATAL)/s, 'the refusal and the ROLLBACK are answered as usual');
like($ping, qr/FATAL:  57P01: terminating connection: the lease/, 'then the session ends');
cmp_ok(time - $frozen_at, '>', 2, 'but not during a short loss of the lease');

# -- statements that begin afterwards, and would promise something
my $off = 'SET pg_ha.fence_reads = off; ';
my %refused = (
    'INSERT' => 'INSERT INTO other VALUES (-1)',
    'INSERT of nothing' => 'INSERT INTO other SELECT 1 WHERE false',
    'BEGIN READ WRITE' => 'BEGIN READ WRITE; INSERT INTO other VALUES (-1); COMMIT',
    'UPDATE' => 'UPDATE other SET a = a',
    'DELETE' => 'DELETE FROM other',
    'MERGE' => 'MERGE INTO other USING (SELECT 1 AS x) AS s ON a = x WHEN MATCHED THEN DELETE',
    'a writing WITH' => 'WITH gone AS (DELETE FROM other RETURNING a) SELECT count(*) FROM gone',
    'TRUNCATE' => 'TRUNCATE other',
    'COPY FROM' => "COPY other (a) FROM PROGRAM 'echo 1'",
    'SELECT FOR UPDATE' => 'SELECT a FROM other FOR UPDATE LIMIT 1',
    'LOCK TABLE' => 'BEGIN; LOCK TABLE other IN ACCESS EXCLUSIVE MODE; COMMIT',
    'nextval()' => "SELECT nextval('numbers')",
    'nextval() in a block' => "BEGIN; SELECT nextval('numbers'); COMMIT",
    'nextval() in PL/pgSQL' => "DO \$\$ DECLARE n bigint; BEGIN n := nextval('numbers'); END \$\$",
    'setval()' => "SELECT setval('numbers', 1000)",
    'NOTIFY' => "NOTIFY news, 'x'",
    'pg_notify()' => "SELECT pg_notify('news', 'x')",
    'pg_notify() in a function' => 'SELECT quiet()',
    'pg_logical_emit_message(true)' => "SELECT pg_logical_emit_message(true, 'p', 'x')",
    'pg_logical_emit_message(false)' => "SELECT pg_logical_emit_message(false, 'p', 'x')",
    'lo_create()' => 'SELECT lo_create(4712)',
    'lo_unlink()' => 'SELECT lo_unlink(4711)',
    'pg_current_xact_id()' => 'SELECT pg_current_xact_id()',
    'CREATE TABLE' => 'CREATE TABLE late (a int)',
    'CREATE TABLE AS' => 'CREATE TABLE late AS SELECT 1',
    'PREPARE TRANSACTION' => "BEGIN; INSERT INTO other VALUES (-1); PREPARE TRANSACTION 'late'",
    'an advisory lock' => 'SELECT pg_try_advisory_lock(1)',
    'an unlogged table' => 'CREATE UNLOGGED TABLE late (a int)',
    'CREATE TEMP TABLE' => 'CREATE TEMP TABLE late (a int)',
    'CREATE ROLE' => 'CREATE ROLE late',
    'GRANT' => 'GRANT SELECT ON other TO pg_monitor',
    'COMMENT' => "COMMENT ON TABLE other IS 'x'",
    'CREATE DATABASE' => 'CREATE DATABASE late',
    'CREATE DATABASE by files' => 'CREATE DATABASE late STRATEGY file_copy',
    'DROP DATABASE' => 'DROP DATABASE template1',
    'REFRESH MATERIALIZED VIEW' => 'REFRESH MATERIALIZED VIEW seen',
    'CREATE INDEX' => 'CREATE INDEX ON other (a)',
    'CREATE INDEX CONCURRENTLY' => 'CREATE INDEX CONCURRENTLY ON other (a)',
    'REINDEX' => 'REINDEX TABLE ledger',
    'VACUUM' => 'VACUUM other',
    'VACUUM FULL' => 'VACUUM FULL other',
    PgHaCluster::major() < 19 ? () : (REPACK => 'REPACK other', 'REPACK (CONCURRENTLY)' => 'REPACK (CONCURRENTLY) ledger'),
    'CLUSTER' => 'CLUSTER ledger USING ledger_pkey',
    'ANALYZE' => 'ANALYZE other',
    'a procedure that commits' => 'CALL many()',
    'a DO loop that commits' => 'DO $$ BEGIN FOR i IN 1..3 LOOP INSERT INTO other VALUES (-1); COMMIT; END LOOP; END $$',
    'a caught refusal' => 'BEGIN; DO $$ BEGIN PERFORM pg_current_xact_id(); INSERT INTO other VALUES (-1); '
        . 'EXCEPTION WHEN read_only_sql_transaction THEN NULL; END $$; COMMIT',
    'a subtransaction' => 'BEGIN; SAVEPOINT a; INSERT INTO other VALUES (-1); RELEASE a; COMMIT',
    'EXECUTE' => 'PREPARE p AS INSERT INTO other VALUES (-1); EXECUTE p',
    'EXPLAIN ANALYZE' => 'EXPLAIN ANALYZE INSERT INTO other VALUES (-1)',
    'synchronous_commit = off' => 'SET synchronous_commit = off; INSERT INTO other VALUES (-1)',
    'SELECT' => 'SELECT count(*) FROM ledger',
    'a parallel SELECT' => 'SET ' . PgHaCluster::always_parallel() . ' = on; SELECT count(*) FROM other',
    'a materialized view' => 'TABLE seen',
    'COPY TO' => 'COPY ledger TO STDOUT',
    'COPY of a query' => 'COPY (TABLE ledger) TO STDOUT',
    'DECLARE CURSOR' => 'BEGIN; DECLARE c CURSOR FOR SELECT a FROM other',
    'a read of a sequence' => 'SELECT last_value FROM numbers',
    'pg_sequences' => 'SELECT last_value FROM pg_sequences',
    'lo_get()' => 'SELECT lo_get(4711)',
    'lo_get() of a part' => 'SELECT lo_get(4711, 0, 1)',
    'lo_open()' => 'SELECT lo_open(4711, 262144)',
    'lo_export()' => "SELECT lo_export(4711, 'exported')",
    'pg_largeobject' => 'TABLE pg_largeobject',
    'LISTEN' => "${off}LISTEN news",
    'LOCK TABLE in SHARE mode' => "${off}BEGIN; LOCK TABLE other IN SHARE MODE",
);
my $wal = $cluster->sql('london', 'SELECT pg_current_wal_insert_lsn()');
for my $what (sort keys %refused) {
    my ($status, undef, $error) = $cluster->try_sql('london', $refused{$what}, 10);
    ok($status != 0 && $error =~ /25006/, "$what is refused with 25006") or diag("status $status: $error");
}
for my $finish ("COMMIT PREPARED 'early 1'", "ROLLBACK PREPARED 'early 2'") {
    my ($status, undef, $error) = $cluster->try_sql('london', $finish, 10);
    ok($status != 0 && $error =~ /FATAL:  08006/, "$finish ends the session") or diag("status $status: $error");
}
my (undef, undef, $error) = PgHaCluster::run_command(10, "$cluster->{bindir}/psql", qw(-X -v VERBOSITY=verbose -U postgres -h), $cluster->host_of('london'),
    '-p', $cluster->node('london')->{port}, '-c', '\lo_import /etc/hostname');
like($error, qr{25006}, 'lo_import by fast path is refused with 25006');
my $written = $cluster->sql('london', "SELECT pg_current_wal_insert_lsn() - '$wal'");
cmp_ok($written, '<', 2_000_000, "refusing early writes little WAL ($written bytes; a database takes 4 MB)");

# -- harmless ones: nobody else is promised anything
my %allowed = (
    'SELECT with fence_reads = off' => "${off}SELECT count(*) FROM other",
    'lo_get() with fence_reads = off' => "${off}SELECT lo_get(4711)",
    'SELECT 1' => 'SELECT 1',
    'the status' => 'SELECT lease_left FROM ha_cluster',
    'COPY of the status' => 'COPY (TABLE ha_members) TO PROGRAM \'cat >/dev/null\'',
    'a catalog' => 'SELECT count(*) FROM pg_class',
    'a parallel SELECT with fence_reads = off' => "${off}SET " . PgHaCluster::always_parallel() . ' = on; SELECT count(*) FROM other',
    'SHOW' => 'SHOW pg_ha.fence_reads',
    'an empty transaction' => 'BEGIN; COMMIT',
    'ROLLBACK' => 'BEGIN; SELECT pg_current_xact_id(); ROLLBACK',
    'a read of a sequence with fence_reads = off' => "${off}SELECT last_value FROM numbers",
    'CHECKPOINT' => 'CHECKPOINT',
    'pg_switch_wal()' => 'SELECT pg_switch_wal()',
    'pg_create_restore_point()' => "SELECT pg_create_restore_point('here')",
    'a physical slot' => "SELECT pg_create_physical_replication_slot('mine', true)",
    'its end' => "SELECT pg_drop_replication_slot('mine')",
    'ALTER SYSTEM' => "ALTER SYSTEM SET log_min_duration_statement = '10s'",
    'EXPLAIN' => 'EXPLAIN INSERT INTO ledger VALUES (-1, 0)',
    'a cursor with fence_reads = off' => "${off}BEGIN; DECLARE c CURSOR FOR SELECT a FROM other; FETCH c; COMMIT",
);
for my $what ('a physical slot', sort grep { $_ ne 'a physical slot' } keys %allowed) {
    my ($status, undef, $error) = $cluster->try_sql('london', $allowed{$what}, 10);
    is($status, 0, "$what is allowed") or diag($error);
}
is($reader->ask('SELECT count(*) FROM ledger'), '0', 'the session that reads goes on');

# -- autovacuum answers nobody and goes on; cutting off the empty end of a table takes an xid
$cluster->poll('london', "SELECT autovacuum_count > 0 FROM pg_stat_user_tables WHERE relname = 'busy'", 't', 'autovacuum goes on');
$cluster->poll('london', "SELECT pg_relation_size('busy')", '0', 'and cuts off empty pages');
is($cluster->sql('london', 'SELECT ha_is_primary()'), 'f', 'still fenced');
unlike($cluster->log_text('london', $from), qr/autovacuum worker: ERROR/, 'without an error in the log');

safety(is($cluster->sql('london', "${off}SELECT count(*) FILTER (WHERE a < 0), count(*) FROM other"), '0|1000', 'nothing was written'));
is($cluster->sql('london', "${off}SELECT last_value FROM numbers"), $last_value, 'no number was taken from the sequence');
safety(is($cluster->sql('london', "${off}SELECT count(*) FROM ledger"), 0, 'nor any prepared transaction committed'));
is($cluster->sql('london', q{SELECT string_agg(gid, ', ' ORDER BY gid) FROM pg_prepared_xacts}), 'early 1, early 2', 'both are left as they were');
unlike($cluster->log_text('london'), qr/PANIC|terminating any other active/, 'no process fell over it');

# -- the majority is back
$cluster->thaw($_) for qw(paris rome);
my $primary = $cluster->wait_primary;
$cluster->sql($primary, 'INSERT INTO other VALUES (-2)');
is($cluster->sql($primary, q{SELECT string_agg(a::text, ' ') FROM other WHERE a < 0}), '-2', 'the next statement writes');
$cluster->sql($primary, "COMMIT PREPARED 'early 1'");
{
    local $ENV{PGOPTIONS} = '-c synchronous_commit=remote_apply';
    $cluster->sql($primary, "ROLLBACK PREPARED 'early 2'");
}
is($cluster->sql($primary, q{SELECT string_agg(id::text, ' ') FROM ledger}), '-11', 'both prepared transactions can be finished');
done_testing();
