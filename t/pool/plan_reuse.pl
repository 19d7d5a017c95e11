# SPDX-License-Identifier: PostgreSQL
#
# A backend reuses the plan of an unnamed statement only where no value can change it, and no client can tell.
# t/pool/plan_differences.pl has the generated cases.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use PgHaRouter;
use PgHaWire qw(extended message parse run_prepared sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => <<'END');
shared_preload_libraries = 'pg_ha, pg_stat_statements'
pg_stat_statements.track_planning = on
autovacuum = off
END
$cluster->start_first;
my $admin = PgHaWire->new($cluster->node('london')->{port})->must(<<'END');
CREATE EXTENSION pg_stat_statements;
CREATE ROLE app LOGIN SUPERUSER;
CREATE ROLE reader;
CREATE TYPE mood AS ENUM ('fine');
CREATE TABLE item (id int PRIMARY KEY, shop int, code text, amount numeric(9, 2), name varchar(9), state mood,
    seen timestamptz, serial_number int, UNIQUE (shop, code));
INSERT INTO item SELECT g, g % 10, g, g, 'n', 'fine', now(), g FROM generate_series(1, 5000) g;
CREATE UNIQUE INDEX ON item (serial_number) WHERE shop = 1;
CREATE TABLE log (id bigserial, at timestamp DEFAULT now(), what text, size bigint);
CREATE TABLE tiny AS SELECT 1 AS id; ALTER TABLE tiny ADD PRIMARY KEY (id);
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY HASH (id);
CREATE TABLE part PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE TABLE secured (id int PRIMARY KEY); ALTER TABLE secured ENABLE ROW LEVEL SECURITY;
CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE);
CREATE VIEW shown AS TABLE item;
GRANT SELECT ON item TO reader;
ANALYZE item, tiny
END
my $pool = PgHaPool->new($cluster, 1);
my ($one, $two) = $pool->clients(2);

sub hits { return $pool->metric('pg_ha_router_plans_reused_total'); }

# The clients take turns. Returns the number of hits.
sub run_often {
    my ($count, $text, @clients) = @_;
    my $before = hits();
    for my $client (map { $clients[ $_ % @clients ] } 1 .. $count) {
        $client->request(extended($text, (1) x (() = $text =~ /\$\d/g)), sync);
        $cluster->give_up("$text: " . $client->error('M')) if $client->error('C');
    }
    return hits() - $before;
}

# -- which statements

is(run_often(6, $_, $one, $two), 4, "reused from its third run: $_") for
    'SELECT * FROM item WHERE id = $1', 'SELECT id FROM item WHERE code = $1 AND shop = $2 FOR UPDATE',
    q{SELECT "item"."name" FROM "item" WHERE "id" = $1 AND state = 'fine' AND seen IS NOT NULL ORDER BY id LIMIT $2},
    'UPDATE item SET amount = amount + $1, seen = now() WHERE id = $2 RETURNING amount',
    'UPDATE item SET code = coalesce($1, code) WHERE id = $2', 'DELETE FROM item WHERE id = $1 AND shop = 2',
    'INSERT INTO log (what, size) VALUES ($1, $2::int) RETURNING id';
is(run_often(6, $_, $one, $two), 0, "planned each time: $_") for
    'SELECT * FROM item WHERE shop = $1', 'SELECT * FROM item WHERE id <= $1', 'SELECT * FROM tiny WHERE id = $1',
    'SELECT * FROM item WHERE serial_number = $1 AND shop = 1', 'UPDATE item SET name = $1 WHERE id = $2',
    q{SELECT 'now'::timestamptz FROM item WHERE id = $1}, 'INSERT INTO log (what) VALUES ($1), ($2)',
    'SELECT * FROM item a JOIN item b USING (id) WHERE id = $1', 'SELECT current_timestamp(7) FROM item WHERE id = $1',
    'SELECT coalesce($1, amount) FROM item WHERE id = $2',
    map { "SELECT * FROM $_ WHERE id = \$1" } qw(parted part secured deferred shown);
is($pool->metric('pg_ha_router_unnamed_statements_total'), 6 * 22, 'the metric counts all of them');

my $read = 'SELECT name FROM item WHERE id = $1';
$one->must('SET pg_ha.reuse_plans = off');
is(run_often(6, $read, $one), 0, 'the setting turns it off');
$one->must('RESET pg_ha.reuse_plans');

# -- what others see

$admin->must('SELECT pg_stat_statements_reset()');
is(run_often(12, $read, $one, $two), 10, 'and on again');
is($admin->value("SELECT calls, plans FROM pg_stat_statements WHERE query = '$read'"), '12|3',
    'pg_stat_statements counts each call, but fewer plans');
$one->must('BEGIN')->request(parse('', $read), sync);
is($admin->value(q{SELECT query FROM pg_stat_activity WHERE usename = 'app'}), $read,
    'pg_stat_activity shows the statement');
is($admin->value(q{SELECT backend_xmin FROM pg_stat_activity WHERE usename = 'app'}), 'NULL', 'and no snapshot');
$one->request(run_prepared('', 1), sync);
my $index_locks = q{FROM pg_locks JOIN pg_index ON indexrelid = relation WHERE indrelid = 'item'::regclass};
is($admin->value("SELECT count(*) $index_locks"), 1, 'pg_locks has only the index in use, as for a named statement');
$one->must('ROLLBACK');

$two->must('SELECT 1');
is(run_often(1, $read, $one), 1, 'a client leaves a reused statement');
is($two->request(run_prepared('', 1), sync), 'ERROR 26000; ready I', 'which the next client does not get');

# -- a Parse waits, fails and takes its snapshot as it does without a stored plan

$admin->must('BEGIN; LOCK item');
$one->put(extended($read, 1), sync);
$cluster->poll('london', q{SELECT query FROM pg_stat_activity WHERE wait_event = 'relation'}, $read, 'a Parse waits');
$one->cancel;
is($one->answer . ' ' . $one->types, 'ERROR 57014; ready I EZ', 'and fails in place of ParseComplete');
$admin->must('ROLLBACK');
is($one->request(run_prepared('', 1), sync), 'ERROR 26000; ready I', 'which leaves no unnamed statement');

run_often(3, $read, $one);
my $before = hits();
$one->must('BEGIN ISOLATION LEVEL REPEATABLE READ')->request(parse('', $read), sync);
$admin->must(q{UPDATE item SET name = 'later' WHERE id = 2});
is($one->request(run_prepared('', 2), sync), 'n; SELECT 1; ready T', 'a Parse takes the snapshot');
is(hits() - $before, 1, 'also if it reuses a plan');
$one->query('SELECT 1 / 0');
is($one->request(extended($read, 1), sync) . ' ' . $one->types, 'ERROR 25P02; ready E EZ', 'a failed block refuses it');
$one->must('ROLLBACK');

run_often(3, $read, $one);
$one->must('BEGIN')->request(parse('', $read),
    message('B', pack 'Z* Z* n n N/a* n', 'kept', '', 0, 1, 3, 0), sync);
$one->must('DISCARD PLANS');
run_often(3, $read, $one);
is($one->request(message('E', pack 'Z* N', 'kept', 0), sync), 'n; SELECT 1; ready T', 'a portal outlasts its plan');
$one->must('ROLLBACK');

$one->must('SET ROLE reader; BEGIN');
is(run_often(3, $read, $one), 2, 'a transaction reuses a plan');
$admin->must('REVOKE SELECT ON item FROM reader');
is($one->request(extended($read, 1), sync), 'ERROR 42501; ready E', 'but not after a REVOKE, which takes no lock');
$one->must('ROLLBACK; RESET ROLE');

# -- an index that an older snapshot must not use

$admin->must('CREATE TABLE coded WITH (fillfactor = 50) AS SELECT g AS id, g AS code FROM generate_series(1, 5000) g');
my $exporter = PgHaWire->new($cluster->node('london')->{port})->must('BEGIN ISOLATION LEVEL REPEATABLE READ');
my $snapshot = $exporter->value('SELECT pg_export_snapshot()');
$admin->must('UPDATE coded SET code = -2 WHERE id = 2', 'CREATE UNIQUE INDEX ON coded (code)');
my $by_code = 'SELECT id FROM coded WHERE code = $1';
my $router = PgHaRouter->new($cluster);
my $importer = PgHaWire->new($router->port);
run_often(4, $by_code, $importer);
$importer->must('BEGIN ISOLATION LEVEL REPEATABLE READ', "SET TRANSACTION SNAPSHOT '$snapshot'");
is($importer->request(extended($by_code, 2), sync), '2; SELECT 1; ready T', 'an imported snapshot finds its row');
$_->must('ROLLBACK') for $importer, $exporter;

# -- what does not end the sharing of plans

for my $setting (qw(app.tenant statement_timeout application_name)) {
    $one->must("SET $setting = 900001");
    $two->must("SET $setting = 900002");
    run_often(4, $read, $one, $two);
    is(run_often(6, $read, $one, $two), 6, "clients that differ in $setting share a plan");
}
$admin->must(<<'END');
CREATE FUNCTION greet() RETURNS text LANGUAGE plpgsql
    AS $$BEGIN RETURN concat('see you now', 'infinity'::date, now() - '1 day'::interval,
        '{}'::int[], time '9:00'); END$$;
CREATE FUNCTION inlined() RETURNS text LANGUAGE sql AS $$SELECT 'today: ' || now()$$;
CREATE FUNCTION any_text(anyelement) RETURNS text LANGUAGE sql AS $$SELECT coalesce($1::text, '')$$
END
run_often(4, $read, $one, $two);
for my $sql (q{SELECT 'see you now', 'now'::timestamptz}, 'SELECT greet()', 'SELECT inlined(), any_text(1)') {
    $two->must($sql);
    is(run_often(1, $read, $one), 1, "the plans outlast $sql");
}

# -- only the router sends lookups

my $lookup = '-- pg_ha_router looks a plan up';
is($two->request(parse('named', $lookup), sync) . ' ' . $two->types, 'ready I 1Z', 'a named statement is no lookup');
is($two->request(parse('', $lookup), sync), 'FATAL 08P01; closed', 'the router refuses one from a client');

# -- memory

my $memory = 'SELECT sum(total_bytes) / 1024 / 1024 FROM pg_backend_memory_contexts';
my ($megabytes, $hits) = ($one->value($memory), hits());
for my $number (1 .. 1500) {
    $one->request((extended("SELECT *, $number FROM item WHERE id = \$1", 1)) x 3, sync);
}
is(hits() - $hits, 1500, 'many statements are reused');
cmp_ok($one->value($memory) - $megabytes, '<', 9, 'within the limit of 8 MB');
$hits = hits();
$one->request(extended("SELECT *, $_ FROM item WHERE id = \$1", 1), sync) for 1, 1500;
is(hits() - $hits, 1, 'at which the backend drops the oldest plans');

done_testing();
