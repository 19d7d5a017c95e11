# SPDX-License-Identifier: PostgreSQL
#
# One dry run names every reason for a refusal, with its fix. Differences are accepted one by one, and a table that the
# new version cannot analyze affects no other.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use JSON::PP qw(decode_json);
use PgHaUpgrade;
use Test::More;

my $cluster = PgHaUpgrade->new(nodes => [qw(london paris)], settings => 'max_prepared_transactions = 1');
$cluster->start_first;

# The restore lacks the function in pg_catalog, and so fails on each of its users.
$cluster->psql('london', 'postgres', <<'END');
CREATE FUNCTION pg_catalog.twice(int) RETURNS int RETURN 2 * $1;
REVOKE ALL ON LANGUAGE sql FROM PUBLIC;
CREATE SCHEMA bad;
CREATE TABLE bad.a (id int PRIMARY KEY DEFAULT twice(1), note text);
CREATE TABLE bad.a_next (id int) PARTITION BY LIST (id);
CREATE VIEW bad.b AS SELECT twice(2);
CREATE VIEW bad.follower AS TABLE bad.b;
GRANT SELECT ON bad.a, bad.a_next, bad.b TO PUBLIC;
CREATE ROLE web;
ALTER ROLE web SET work_mem = '1MB';
UPDATE pg_db_role_setting SET setconfig = '{gone=1,gone_too=1}' WHERE setrole = 'web'::regrole;
UPDATE pg_proc SET probin = 'absent' WHERE probin = '$libdir/amcheck';
SELECT pg_create_physical_replication_slot('outer');

CREATE FUNCTION helper(int) RETURNS int IMMUTABLE RETURN $1;
CREATE FUNCTION indexed(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN helper($1); END';
CREATE TABLE odd AS SELECT 1 AS id;
CREATE INDEX ON odd (indexed(id));
CREATE TABLE plain AS SELECT 1 AS id;
BEGIN;
PREPARE TRANSACTION 'open';
END
$cluster->drop_column_versions('london');
$cluster->clone('paris', 'london');
$cluster->start('paris');
$cluster->wait_standby_of('paris', 'london');
$cluster->poll('london', 'SELECT members FROM ha_cluster', 2, 'paris is a member');
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');

# The check of paris continues only once it has seen london's trial, and a line of progress.
my ($trial, $log) = ($cluster->data('london') . '.upgrade_check', $cluster->dir . '/dry_run.log');
my $await = "timeout 120 sh -c 'until [ -e $trial ]; do sleep 0.1; done;"
    . " until grep -q still.working $log; do sleep 0.1; done'";
my ($status, $out) = $cluster->replacing_step('paris', 'check', qq{$await && echo overlap; "\$@"}, sub {
    PgHaCluster::run_command(1200, 'sh', '-c', qq{exec "\$@" 2>$log}, 'sh',
        $cluster->hactl_command('london', $cluster->upgrade_arguments(qw(--dry-run --json))));
});
my $error = PgHaCluster::read_file($log);
note($error);
like($error, qr/paris: overlap/, 'the members are checked at the same time, with progress');
is($status, 1, 'the dry run refuses');
my @refusals = @{ decode_json($out)->{refusals} // [] };
my @expected = ('"open" is prepared', 'london: pg_upgrade has failed', 'paris: its WAL replay', 'slot "outer"',
    'differs from the original', map {"london, paris: .*$_"} 'load a library.*absent', '"web" SET "gone"',
    '"web" SET "gone_too"', 'TABLE bad a\n.*twice', 'VIEW bad b\n.*twice');
like($error, qr/$_/, "and names: $_") for @expected;
is_deeply([ map { !!$_->{hint} } @refusals ], [ (1) x @expected ], 'each once with a fix, and no consequence of them');
my %id = reverse $error =~ /^  ([0-9a-f]{8})  (\w+ \w+)/mg;
is_deeply([ sort keys %id ], [ 'function twice', 'language sql' ], 'the objects that did restore are compared');

$cluster->sql('paris', 'SELECT pg_wal_replay_resume()');
$cluster->psql('london', 'postgres', <<'END');
ROLLBACK PREPARED 'open';
DROP SCHEMA bad CASCADE;
DROP ROLE web;
DROP EXTENSION amcheck;
SELECT pg_drop_replication_slot('outer');
END
$cluster->poll('paris', q{SELECT count(*) FROM pg_extension WHERE extname = 'amcheck'}, 0, 'paris has the fixes');
$cluster->upgrade_says('london', 1, qr/no difference has the ID "typo".*original:\n  \w+  language sql[^\n]*\nHINT/s,
    'an ID accepts only its own difference', map {"--accept-schema-change=$_"} $id{'function twice'}, 'typo');

my @accepting = map {"--accept-schema-change=$_"} values %id;

# This table comes after the checks, and pg_restore prints its long definition after the error.
my $wide = 'CREATE TABLE wide (id int DEFAULT twice(1)' . join('', map {", c$_ int"} 1 .. 100) . ')';
$cluster->replacing_step('paris', 'flush', "$cluster->{bindir}/psql -Xqc '$wide'; \"\$@\"", sub {
    $cluster->upgrade_says('london', 1, qr/pg_upgrade has failed.*ERROR: +function twice\S+ does not exist/s,
        "a failure of pg_upgrade has PostgreSQL's cause", @accepting);
});
$cluster->sql($cluster->runs('old'), 'DROP TABLE wide');
my $result = $cluster->must_upgrade('london', 'both IDs suffice', @accepting);
$cluster->runs('new');

my $analyzed = 'SELECT last_analyze IS NOT NULL FROM pg_stat_user_tables WHERE relname = ';
is($cluster->sql('london', "$analyzed '$_'"), 't', "table $_ is analyzed") for qw(ledger plain spaced);
$cluster->run_task('london', $result, 'ANALYZE has failed for public.odd') if PgHaUpgrade::version('new') >= 17;
is($cluster->sql('london', "$analyzed 'odd'"), 't', 'and so is the table whose index needs a search path');
done_testing();
