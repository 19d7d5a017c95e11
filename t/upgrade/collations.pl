# SPDX-License-Identifier: PostgreSQL
#
# An upgrade to a build with another ICU. It is refused for what it cannot verify, and rolled back for an index whose
# order has really changed. Otherwise it records the new versions.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaUpgrade;
use Test::More;

plan(skip_all => 'both versions have the same ICU') if PgHaUpgrade::have_same_icu();
my $cluster = PgHaUpgrade->new(initdb => [qw(--locale-provider=icu --icu-locale=en)]);
$cluster->start_all;

# U+2FFC has sorted before the letters since Unicode 15.1 has assigned it, and after them before.
$cluster->replicate(<<'END');
DROP EXTENSION amcheck;
CREATE COLLATION german (provider = icu, locale = 'de');
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE words (word text PRIMARY KEY CHECK (word <> '' AND word NOT IN ('-', '?')));
CREATE INDEX lowered ON words (lower(word) COLLATE german) WHERE word = word;
CREATE INDEX hashed ON words USING hash (word);
CREATE TABLE listed (key text) PARTITION BY LIST (key);
INSERT INTO words VALUES ('a'), ('b'), (U&'\2FFC');

CREATE INDEX ranged ON words USING brin (word);
CREATE INDEX early ON words (length(word)) WHERE word < 'm';
CREATE INDEX folded ON words (word COLLATE caseless);
CREATE TABLE parts (key text COLLATE "und-x-icu") PARTITION BY RANGE (key);

CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no DDL''; END';
CREATE EVENT TRIGGER audit ON ddl_command_start WHEN TAG IN ('CREATE EXTENSION') EXECUTE FUNCTION audit();
ALTER EVENT TRIGGER audit ENABLE ALWAYS;
END
my ($status, $out, $err) = $cluster->hactl('london', $cluster->upgrade_arguments('--dry-run'));
is($status, 1, 'the dry run fails');
is(join(', ', sort map { split /, / } "$out$err" =~ /cannot be verified: (.*)/g),
    'index public.early, index public.folded, index public.ranged, table public.parts',
    'and names exactly what depends on the order and is no plain B-tree') or diag("$out$err");

$cluster->replicate('DROP INDEX ranged, early, folded; DROP TABLE parts');
$cluster->upgrade_says('london', 1,
    qr/sorts the rows of these indexes differently: public.words_pkey, public.lowered\n.*was rolled back/s,
    'indexes in another order stop the upgrade before it admits clients');
$cluster->runs('old');
$cluster->wait_ready('london');
unlike($cluster->sql('london', 'TABLE ha_fitness'), qr/data_damaged/, 'the old version has no damaged data');

$cluster->replicate(q{DELETE FROM words WHERE word > 'b'; VACUUM (INDEX_CLEANUP on) words});
like($cluster->must_upgrade('london', 'without that row, the upgrade succeeds')->{output},
    qr/the default collation in version [\d.]+, and the new installation has version .* to verify \d+ kB of indexes/,
    'after a warning');
$cluster->runs('new');
is($cluster->sql($_, <<'END'), 't|t|0', "$_ has the new versions, and no amcheck") for $cluster->names;
SELECT (SELECT bool_and(datcollversion = pg_database_collation_actual_version(oid)) FROM pg_database),
    (SELECT collversion = pg_collation_actual_version(oid) FROM pg_collation WHERE collname = 'german'),
    (SELECT count(*) FROM pg_extension WHERE extname = 'amcheck')
END
is($cluster->sql('london', 'SELECT evtenabled FROM pg_event_trigger'), 'A', 'the event trigger is unchanged');
is($cluster->sql('london', q{SET enable_seqscan = off; SELECT count(*) FROM words WHERE word = 'b'}), 1,
    'the index finds its row');
done_testing();
