# SPDX-License-Identifier: PostgreSQL
#
# An upgrade changes nothing that it does not name. A LATIN1 cluster with Argentine money is checked on each member,
# and upgraded. The closing tasks, run as they are printed, restore what pg_upgrade has dropped.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaTwoMajors;
use PgHaSafety;
use PgHaUpgrade;
use Test::More;

# The new version gets a dictionary file that the test can remove. Debian's staged directory is a link to the system's.
my ($old, $new, $bindir) = (PgHaUpgrade::version('old'), PgHaUpgrade::version('new'), PgHaUpgrade::bindir('new'));
my ($dictionaries) = glob "$bindir/../{share,../../../share/postgresql/$new}/tsearch_dat[a]";
my $synonyms = "$ENV{PG_HA_TMP}/names.syn";
system('sh', '-ec', <<'END', 'sh', $dictionaries, $synonyms) == 0 or die "could not prepare $dictionaries\n";
if [ -L "$1" ] && [ ! -e "$1.own" ]; then cp -rL "$1" "$1.own"; ln -s "$1.own" "$1.link"; mv -T "$1.link" "$1"; fi
ln -sf "$2" "$1"
END

my $cluster = PgHaUpgrade->new(encoding => 'LATIN1', more_ports => 1, limit => 3000,
    settings => "lc_monetary = 'es_AR.ISO-8859-1'\nwal_level = logical\ntrack_commit_timestamp = on");
my $dir = $cluster->dir;
$cluster->make_locale('es_AR.ISO-8859-1');
PgHaCluster::write_file($synonyms, "bob robert\n");
$cluster->start_with_backups;
$cluster->psql('london', 'postgres', <<'END');
CREATE ROLE web LOGIN;
CREATE ROLE U&"mu\00F1oz";
CREATE TABLE fees (fee money DEFAULT '15' CHECK (fee <= '500'::money), tags text[] DEFAULT '{NULL}',
    kind varchar CHECK (kind IN ('a', 'b') AND fee BETWEEN '1' AND '400'));
CREATE TEXT SEARCH DICTIONARY names (TEMPLATE = synonym, SYNONYMS = synonym_sample);
UPDATE pg_ts_dict SET dictinitoption = $$synonyms = 'names'$$ WHERE dictname = 'names';
END

sub refuses {
    my ($pattern, $what, @options) = @_;
    return $cluster->upgrade_says('london', 1, $pattern, "refused: $what", '--dry-run', @options);
}

sub refuses_sql {
    my ($cause, $pattern, $fix) = @_;
    $cluster->replicate($cause);
    refuses($pattern, $cause);
    return $cluster->replicate($fix);
}

# ---- libraries, collations and files of each host ----

refuses_sql(q{ALTER ROLE web SET session_preload_libraries = auto_explain, absent},
    qr/session_preload_libraries of role web: .*"absent"/, 'ALTER ROLE web RESET ALL');
refuses_sql(q{ALTER ROLE web IN DATABASE template1 SET local_preload_libraries = auto_explain},
    qr{role web in database template1: .*plugins/auto_explain}, 'ALTER ROLE web IN DATABASE template1 RESET ALL');
$cluster->sql('paris', 'ALTER SYSTEM SET archive_library = absent');
refuses(qr/paris: .*archive_library: .*"absent"/, 'the archive library of a standby');
$cluster->sql('paris', 'ALTER SYSTEM RESET archive_library');

refuses_sql(q{CREATE COLLATION spanish (locale = 'es_AR.ISO-8859-1', version = '2.0');}
        . ' CREATE INDEX ON fees (kind COLLATE spanish)',
    qr/public.spanish in version 2.0, but .*run ALTER COLLATION public.spanish REFRESH VERSION/s,
    'DROP COLLATION spanish CASCADE');
$cluster->replacing_step('paris', 'check', qq{mv $synonyms $synonyms.gone; "\$@"; mv $synonyms.gone $synonyms},
    sub { refuses(qr/paris: .*names.syn/s, 'a dictionary file that a standby lacks') });

# ---- the comparison ----

# On the primary, this installation restores the schema incorrectly. Meanwhile an application changes the original,
# which is no finding.
# The table "brief" stands for one that has existed only during the dump.
my ($faulty, $port) = ("$dir/faulty", $cluster->node('london')->{port});
$cluster->must_run('sh', '-ec', "mkdir $faulty; ln -s $bindir/* $faulty; rm $faulty/pg_restore");
PgHaCluster::write_file("$faulty/pg_restore", <<"END");
#!/bin/sh
$bindir/pg_restore "\$@" || exit
case "\$*" in *--clean*dbname=?template1*/london.upgrade_check/*) ;; *) exit 0 ;; esac
while [ "\$1" != -d ]; do shift; done
$bindir/psql -Xq -v ON_ERROR_STOP=1 -d "\$2 dbname=postgres" -f $dir/faults.sql
$bindir/psql -Xq -h $dir -p $port -c 'CREATE SCHEMA meanwhile; ALTER TABLE fees SET (fillfactor = 50)'
END
chmod 0755, "$faulty/pg_restore";
PgHaCluster::write_file("$dir/faults.sql", <<'END');
ALTER TABLE fees ALTER fee SET DEFAULT '1500', ALTER kind SET NOT NULL;
ALTER TABLE fees ADD CONSTRAINT extra CHECK (true);
SELECT binary_upgrade_set_next_heap_pg_class_oid(900001), binary_upgrade_set_next_heap_relfilenode(900001),
    binary_upgrade_set_next_pg_type_oid(900002), binary_upgrade_set_next_array_pg_type_oid(900003);
CREATE TABLE brief (id int DEFAULT 1 CHECK (id > 0));
GRANT SELECT ON ledger TO web;
ALTER ROLE web PASSWORD 'secret';
ALTER ROLE web SET work_mem = '2MB';
GRANT pg_monitor TO web;
END
$cluster->replicate(q{ALTER ROLE web SET work_mem = '1MB'; GRANT pg_signal_backend TO web});
my @arguments = map { $_ eq $bindir ? $faulty : $_ } $cluster->upgrade_arguments('--dry-run');
my (undef, undef, $error) = $cluster->hactl('london', @arguments);
is(join('', sort map { s/(rolpassword|relacl) .*/$1/r } $error =~ /^  [0-9a-f]{8}  (\S.*\n)/mg),
    <<'END', 'each difference of the trial restore is named, and nothing else') or diag($error);
default value for public.fees.fee in database "postgres": adbin changes from "'$15.00'" to "'$1,500.00'"
role web: a row is added to pg_auth_members
role web: rolpassword
role web: setconfig changes from "work_mem=1MB" to "work_mem=2MB"
table column public.fees.kind in database "postgres": attnotnull changes from "f" to "t"
table constraint extra on public.fees in database "postgres": a row is added to pg_constraint
table public.ledger in database "postgres": relacl
END
unlike($error, qr/SCRAM/, 'but no password hash');

$cluster->replicate(<<'END');
CREATE FUNCTION pg_catalog.twice(int) RETURNS int RETURN 2 * $1;
ALTER TEXT SEARCH CONFIGURATION english ALTER MAPPING FOR asciiword WITH simple;
END
refuses(qr/function twice\(integer\) in .* a row is lost.*configuration english .*mapdict/s, 'what pg_dump leaves out');
my @accepting = $cluster->accepting_changes('london');

# ---- the backup for a rollback ----

$cluster->backup_now('london');
$cluster->write_rows('london', 1);
my $segment = $cluster->sql('london', 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
$cluster->archive_all('london') for 1, 2;
unlink glob $cluster->repository . "/archive/*/*/*/$segment-*" or die "unlink $segment: $!\n";
refuses(qr/rollback could not restore.*$segment is missing/, 'a gap in the archive', @accepting);
$cluster->backup_now('london');
$cluster->sql('london', q{SELECT ha_config_set('pg_ha.backup_retention', '0')});
$cluster->must_run($cluster->hactl_command('london', qw(backup setup --keep-full 1 --yes)));
refuses(qr/would expire the one that a rollback needs/, 'a retention of one backup', @accepting);
$cluster->must_run($cluster->hactl_command('london', qw(backup setup --keep-full 2)));

# ---- what pg_upgrade drops ----

$cluster->subscribe('london', $cluster->{more_ports}[0]);
$cluster->sql('rome', q{SELECT pg_create_physical_replication_slot('cascade', true)});
$cluster->must_run('mkdir', "$dir/received");
$cluster->start_program('receiver', "$cluster->{bindir}/pg_receivewal", qw(-n -S cascade -D), "$dir/received", '-h',
    $dir, '-p', $cluster->node('rome')->{port});
$cluster->poll('rome', 'SELECT count(*) FROM pg_stat_replication', 1, 'a program streams from a standby');
$cluster->try_sql('london', 'CREATE UNIQUE INDEX CONCURRENTLY failed ON spaced (mood)');
$cluster->replicate(<<'END');
SELECT pg_replication_origin_create('provider'), pg_replication_origin_advance('provider', '1/10');
SELECT pg_create_logical_replication_slot('cdc', 'pgoutput') WHERE current_setting('server_version_num')::int < 170000;
GRANT CREATE ON DATABASE postgres TO web;
GRANT CREATE ON SCHEMA public TO web;
SET ROLE web;
CREATE EXTENSION citext;
RESET ROLE;
ALTER ROLE ALL SET search_path = public, "odd, name";
ALTER ROLE ALL SET array_nulls = off;
END
refuses(qr/would lose .*physical slot "cascade" on rome, replication origin "provider"/, 'the slot of a standby',
    @accepting);

my $defaults = q{SELECT string_agg(boot_val, ' ' ORDER BY name) FROM pg_settings}
    . q{ WHERE name IN ('effective_io_concurrency', 'krb_server_keyfile')};
my $old_defaults = $cluster->sql('rome', $defaults);

# The origin advances after the members have listed their losses.
my $advance = qq{$cluster->{bindir}/psql -Xc "SELECT pg_replication_origin_advance('provider', '2/20')"};
my $result = $cluster->replacing_step('rome', 'flush', qq{"\$@"; $advance},
    sub { $cluster->must_upgrade('london', 'the upgrade works with consent', '--accept-slot-loss', @accepting) });
$cluster->sql('publisher', 'INSERT INTO news VALUES (2)');
$cluster->runs('new');
safety(is($cluster->sql('london', 'INSERT INTO fees DEFAULT VALUES RETURNING fee::numeric, tags[1] IS NULL'),
    '15.00|t', 'the defaults have their values'));
like(($cluster->try_sql('london', q{INSERT INTO fees VALUES ('501')}))[2], qr/violates/, 'and so has the limit');
is($cluster->sql('london', q{SELECT count(*) FROM pg_roles WHERE rolname = U&'mu\00F1oz'}), 1, 'a role has its name');
is($cluster->sql($_, 'SHOW search_path'), 'public, "odd, name"', "$_ has the settings of all roles")
    for $cluster->names;

my @logical = $old < 17 ? ('logical slot "cdc" on london', 'subscription "reader".*Do not just enable it') : ();
for my $pattern ('physical slot "cascade" on rome', 'standby "pg_receivewal" of rome', 'origin "provider"', @logical,
    'invalid index public.failed', 'ownership of extension citext', 'commit timestamps', 'function twice') {
    is(scalar(grep { /$pattern/ } @{ $result->{$_} }), 1, "the $_ name it once: $pattern") for qw(warnings tasks);
}
SKIP: {
    skip('these defaults have not changed', 1) if $cluster->sql('rome', $defaults) eq $old_defaults;
    like("@{ $result->{warnings} }", qr/rome: .* new version's default: .*(?:effective_io|krb_server)/,
        'a warning names a changed default');
}
is_deeply($cluster->must_upgrade('london', 'a repetition works')->{tasks},
    [ grep { !/^In database/ } @{ $result->{tasks} } ], 'and prints the tasks again');

$cluster->run_task('rome', $result, 'physical slot');
is($cluster->sql('rome', q{SELECT slot_type FROM pg_replication_slots WHERE slot_name = 'cascade'}), 'physical',
    'the standby has its slot again');
$cluster->run_task('london', $result, 'origin "provider"');
is($cluster->sql('london', q{SELECT pg_replication_origin_progress('provider', false)}), '2/20',
    'the origin has its last position');
if (@logical) {
    $cluster->run_task('london', $result, $_) for @logical;
    is($cluster->sql('london', q{SELECT plugin FROM pg_replication_slots WHERE slot_name = 'cdc'}), 'pgoutput',
        'the logical slot is back');
}
$cluster->sql('publisher', 'INSERT INTO news VALUES (3)');
$cluster->poll_rows('london', q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM news}, '1 2 3',
    'the subscription continues, and has each row once');
done_testing();
