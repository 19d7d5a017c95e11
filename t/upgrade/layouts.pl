# SPDX-License-Identifier: PostgreSQL
#
# A sole member whose data directory and tablespace are mount points, with thousands of tables, unusual databases and,
# from version 17 on, a logical slot and a login trigger. Before the admission, neither a client nor autovacuum
# changes a shared file.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaMounts;
use Digest::MD5 qw(md5_hex);
use PgHaSafety;
use PgHaUpgrade;
use Test::More;

plan(skip_all => 'mount points need root') if !PgHaMounts::possible();
my $volume = "$ENV{PG_HA_TMP}/london";
PgHaMounts::small_file_system($_, '1g') for $volume, "${volume}_space";
my $cluster = PgHaUpgrade->new(nodes => ['london'], files => ['crash_point.so'],
    settings => "wal_level = logical\nautovacuum_naptime = 1\nmax_locks_per_transaction = 200\n"
        . (PgHaUpgrade::version('old') >= 18 ? 'max_active_replication_origins = 11' : ''));
my $dir = $cluster->dir;
$cluster->node('london')->{data} = $volume;
$cluster->start_first;
my @login = ('-h', $dir, '-p', $cluster->node('london')->{port});
my $database = q{odd "name" = 'x' \\};

sub psql {
    my ($name, @queries) = @_;
    local @ENV{qw(PGDATABASE PGAPPNAME PGCLIENTENCODING)} = ($name, 'pg_hactl upgrade', 'UTF8');
    return $cluster->must_run("$cluster->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1), @login, map { "-c$_" } @queries);
}
$cluster->must_run("$cluster->{bindir}/createdb", @login, qw(-E LATIN1 -T template0 -D space), $database);
psql($database, q{CREATE TABLE accents AS SELECT chr(233) AS letter, int4range(1, n) FROM generate_series(1, 9) n},
    q{DO $$BEGIN FOR n IN 1..2000 LOOP EXECUTE format('CREATE TABLE t%s AS SELECT %1$s AS n', n); END LOOP; END$$},
    'ANALYZE', q{UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text ~ 'pg_attver'});

# The new version has no counters, so only the table's age makes autovacuum visit it. Until then it is locked.
psql('postgres',
    'CREATE TABLE aged WITH (autovacuum_freeze_max_age = 100000, autovacuum_freeze_min_age = 0) AS SELECT 1');
$cluster->drop_column_versions('london');
$cluster->start_program('lock', "$cluster->{bindir}/psql", @login, '-c',
    'LOCK aged IN SHARE UPDATE EXCLUSIVE MODE; SELECT pg_sleep(900)');
$cluster->poll('london', q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, 'a table is locked');
psql('postgres', 'SET synchronous_commit = off',
    'DO $$BEGIN FOR n IN 0..100000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END$$');
my $shared_file =
    "$volume/pg_ha.kept/pgsql_tmp.upgrade/old/" . $cluster->sql('london', q{SELECT pg_relation_filepath('aged')});

my $keeps_slots = PgHaUpgrade::version('old') >= 17;
if ($keeps_slots) {
    psql($database, <<'END');
CREATE FUNCTION log_login() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.t1 VALUES (0); END';
CREATE EVENT TRIGGER logins ON login EXECUTE FUNCTION log_login();
END
    $cluster->sql('london', q{SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')});
    $cluster->upgrade_says('london', 1, qr/"cdc" has no consumer/, 'an idle logical slot is refused');
    $cluster->start_program('changes', "$cluster->{bindir}/pg_recvlogical", @login,
        qw(-d postgres -S cdc --start -F 1 -f -));
    $cluster->poll('london', q{SELECT active FROM pg_replication_slots WHERE slot_name = 'cdc'}, 't', 'it is in use');
}
$cluster->write_rows('london', 1);

# From version 18 on, origins have a limit of their own, which is 10 by default.
if (PgHaUpgrade::version('old') >= 18) {
    psql('postgres', map { "CREATE SUBSCRIPTION s$_ CONNECTION '' PUBLICATION p WITH (connect = false)" } 1 .. 11);
} elsif (PgHaUpgrade::version('new') >= 18) {
    psql('postgres', q{SELECT pg_replication_origin_create('o' || n) FROM generate_series(1, 11) n});
    $cluster->upgrade_says('london', 1, qr/has 11 replication origins/, 'more origins than that are refused',
        '--accept-slot-loss');
    psql('postgres', 'SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin');
}
$cluster->upgrade_says('london', 0, qr/needs max_locks_per_transaction = 400/, 'the dry run asks for more locks',
    '--dry-run') if PgHaUpgrade::version('old') < 19 && PgHaUpgrade::version('new') >= 19;

mkdir "$dir/run" or die "mkdir: $!\n";
PgHaCluster::write_file("$dir/run.crash", "after rename 3 *pg_hactl */pgsql_tmp.upgrade/journal\n");
my $pid = $cluster->start_program('upgrade', 'env', '-C', "$dir/run", "LD_PRELOAD=$dir/crash_point.so",
    $cluster->hactl_command('london', $cluster->upgrade_arguments));
$cluster->until_true(400, 'the upgrade is about to admit clients', sub {
    $cluster->give_up(PgHaCluster::read_file("$dir/upgrade.log")) if !PgHaCluster::is_running($pid);
    return -e "$dir/run.crash.reached";
});
$cluster->upgrade_says('london', 1, qr/another pg_hactl upgrade/, 'a second command is refused', '--rollback');
kill 'KILL', $pid;

sub flushed_content {
    psql('postgres', 'CHECKPOINT');
    return md5_hex(PgHaCluster::read_file($shared_file));
}
my $before = md5_hex(PgHaCluster::read_file($shared_file));
like(($cluster->try_sql('london', 'DELETE FROM aged'))[2], qr/upgrade is in progress/, 'a client is refused') for 1, 2;
safety(is(flushed_content(), $before, 'the shared file is unchanged'));
is(psql($database, q{SELECT count(*), max(most_common_vals::text) FROM pg_stats WHERE schemaname = 'public'}),
    "2002|{\xc3\xa9}\n", 'all columns have their statistics');

$cluster->must_upgrade('london', 'the same command admits the clients');
$cluster->runs('new');
$cluster->until_true(60, 'negative control: autovacuum changes that file now', sub { flushed_content() ne $before });
is(psql($database, 'TABLE t2000'), "2000\n", 'the last table has its row');
$cluster->write_rows('london', 2);
$cluster->until_true(60, 'the consumer of the slot gets the rows of both versions',
    sub { PgHaCluster::read_file("$dir/changes.log") =~ /id\[bigint\]:1 .*id\[bigint\]:2 /s }) if $keeps_slots;
$cluster->clean_up('london');
is_deeply([ map { m{/PG_(\d+)_\d+$} ? $1 : $_ } glob "${volume}_space/*" ], [ PgHaUpgrade::version('new') ],
    'the tablespace has only the new version');
done_testing();
