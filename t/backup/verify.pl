# SPDX-License-Identifier: PostgreSQL
#
# The restore test reports each kind of damage, and passes again without it. A restored copy leaves the server on its
# host alone, and runs nothing that the backup's settings or catalogs ask for.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaBackup;
use Test::More;

# Members on one host cannot have tablespaces, so there is only one.
my $cluster = PgHaBackup->new(nodes => ['london'], limit => 900, settings => "autovacuum = off\narchive_mode = on\n");
my ($dir, $data, $repository) = ($cluster->dir, $cluster->data('london'), $cluster->repository);
my $copy = "$data.verify";
my $odd = q{-d it's host=odd};

sub sql { my (@statements) = @_; return (map { $cluster->sql('london', $_) } @statements)[-1]; }
sub shell { my ($script) = @_; return $cluster->must_run('sh', '-ec', $script); }
sub verify_says { my (@expected) = @_; return $cluster->hactl_says('london', @expected, qw(backup verify)); }
sub recorded { return sql('SELECT outcome FROM ha_backup_history ORDER BY finished_at DESC LIMIT 1'); }
sub copy_runs { return grep { PgHaCluster::read_file($_) =~ /\Q$copy\E.data/ } glob '/proc/[0-9]*/cmdline'; }

# Runs the code while the file is missing, or has other bytes at that offset.
sub with_damage {
    my ($file, $offset, $code) = @_;
    my $bytes = my $damaged = PgHaCluster::read_file($file);
    substr $damaged, $offset // 0, 64, 'x' x 64;
    defined $offset ? PgHaCluster::write_file($file, $damaged) : unlink $file;
    $code->();
    PgHaCluster::write_file($file, $bytes);
    return;
}

# Runs the code with a script in front of pgBackRest.
sub with_pgbackrest {
    my ($script, $code) = @_;
    mkdir "$dir/bin";
    PgHaCluster::write_file("$dir/bin/pgbackrest", "#!/bin/sh\nPATH='$ENV{PATH}'\n$script\nexec pgbackrest \"\$@\"\n");
    chmod 0755, "$dir/bin/pgbackrest";
    local $ENV{PATH} = "$dir/bin:$ENV{PATH}";
    return $code->();
}

$cluster->start_first;
$cluster->must_run($cluster->hactl_command('london', qw(backup setup --repository), $repository,
    "--option=tablespace-map=old_space=$dir/traps"));
verify_says(1, qr/the repository has no backup/, 'a repository without a backup fails the test');

# -- a backup full of traps
mkdir "$dir/$_" for qw(old_space new_space traps);
sql("CREATE TABLESPACE old_space LOCATION '$dir/old_space'", 'CREATE ROLE app LOGIN',
    'CREATE TABLE old_rows TABLESPACE old_space AS SELECT 1 AS n', q{CREATE EXTENSION amcheck VERSION '1.2'},
    qq{CREATE DATABASE "$odd" TEMPLATE template0 ENCODING LATIN1 TABLESPACE old_space},
    q{ALTER SYSTEM SET lc_monetary = 'C.utf8'},
    "CREATE FUNCTION job() RETURNS event_trigger LANGUAGE plpgsql "
        . "AS \$\$BEGIN COPY (SELECT) TO '$dir/traps/job'; END\$\$",
    'CREATE EVENT TRIGGER job ON ddl_command_start EXECUTE FUNCTION job(); ALTER EVENT TRIGGER job ENABLE ALWAYS',
    "ALTER DATABASE template1 SET session_preload_libraries = 'no_such_library'",
    "ALTER SYSTEM SET recovery_end_command = 'touch $dir/traps/end'",
    "ALTER SYSTEM SET external_pid_file = '$dir/traps/pid'", "ALTER SYSTEM SET log_directory = '$dir/traps'",
    'ALTER SYSTEM SET logging_collector = on', 'ALTER SYSTEM SET max_prepared_transactions = 2');
my $label = $cluster->backup_now('london');

# The WAL after the backup needs a higher limit, and names a directory of the running server.
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary;
sql("CREATE TABLESPACE new_space LOCATION '$dir/new_space'",
    'CREATE TABLE new_rows TABLESPACE new_space AS SELECT 1 AS n', 'CREATE TABLE locked (n int PRIMARY KEY)');
my $earlier = sql('SELECT now()');
sql('UPDATE old_rows SET n = 2; UPDATE new_rows SET n = 2', 'CHECKPOINT',
    q{BEGIN; LOCK locked; INSERT INTO locked VALUES (1); PREPARE TRANSACTION 'forgotten'});
like(shell("ls $dir/traps"), qr/job\s+pid\s+postgresql/, 'control: the traps catch a server that uses the settings');
isnt((PgHaCluster::run_command(60, "$cluster->{bindir}/psql", '-h', $dir, '-p', $cluster->node('london')->{port},
    '-c', '', 'template1'))[0], 0, 'control: template1 loads its library');
shell("rm $dir/traps/*");
sql('ALTER DATABASE template1 ALLOW_CONNECTIONS false');
my $outside = "find $dir/old_space $dir/new_space -type f ! -name pg_internal.init"    # the member's own cache
    . " -printf '%p %T@\\n' -exec cksum {} +; ls $dir/traps";
my $untouched = shell($outside);

my $result = decode_json($cluster->hactl_says('london', 0, qr/replaying WAL: 100 %.*indexes: 100 %/s,
    'the restore test passes, and shows its progress', qw(backup verify --json)));
is("@$result{qw(outcome backup databases)}", "ok $label 3", 'it has checked all databases, also a closed one');
is(recorded(), 'ok', 'the result is recorded');
ok(!-e $copy, 'the copy is removed');

my $scratch = decode_json($cluster->hactl_says('london', 0, qr/target time: /, 'a scratch server opens',
    qw(restore --json --to), $earlier));
my $psql = "$cluster->{bindir}/psql -XAt -h $scratch->{host} -p $scratch->{port} -U $scratch->{user}";
is(shell("$psql -c 'SELECT o.n + n.n FROM old_rows o, new_rows n' postgres") + 0, 2, 'it has both tablespaces');
my $settings = qq{$psql -c "SELECT string_agg(current_setting(s), ',') FROM unnest('{archive_mode, listen_addresses,
    shared_preload_libraries, max_worker_processes, primary_conninfo, transaction_read_only}'::text[]) s" template1};
like(shell($settings), qr/^off,,,0,,on$/, 'it cannot archive, listen, load a library, start a worker or stream');
like(shell("$psql -c 'SHOW lc_monetary' postgres"), qr/^C.utf8$/, 'it writes money as the member reads it');
like(shell("$cluster->{bindir}/postgres -D $scratch->{directory}/data -C archive_mode"), qr/^off$/,
    'a manual start would be isolated, too');
is((stat $scratch->{directory})[2] % 512, oct 700, 'other users cannot reach it');
$cluster->hactl_says('london', 0, qr/^Removed/, 'it can be removed', qw(restore --remove));
is(shell($outside), $untouched, 'neither copy has touched a tablespace or a trap');
is(shell("find $repository/archive -name '*.history*'"), '', 'neither copy has archived its timeline');
sql(q{ROLLBACK PREPARED 'forgotten'});

# -- DROP DATABASE removes the files before its commit
my $before_drop = sql('CREATE TABLE last_commit ()', 'SELECT now()');
sql(qq{DROP DATABASE "$odd"});
$cluster->hactl_says('london', 0, qr/as of/, 'a time before DROP DATABASE is restored', qw(restore --to), $before_drop);
my $quoted = $odd =~ s/'/\\'/r;
is((PgHaCluster::run_command(60, split(' ', $psql), '-c', 'SHOW server_encoding', "dbname='$quoted'"))[1], "LATIN1\n",
    'the database is back');
is(shell("$psql -c 'SELECT count(*) FROM last_commit' postgres"), "0\n", 'so is the last commit before it');

# -- the primary's newest WAL cannot be had
$cluster->archive_all('london');
with_pgbackrest(q{case "$*" in *repo-ls*/0000000*) exit 99;; esac},
    sub { $cluster->hactl_says('london', 0, qr/as of.*WARNING/s, 'the rest is restored', qw(restore --to latest)) });
$cluster->must_run($cluster->hactl_command('london', qw(restore --remove)));

# -- damage
my ($bundle) = glob "$repository/backup/main/$label/bundle/1*";
with_damage($bundle, 200, sub { verify_says(1, qr/could not restore backup $label/, 'a damaged backup is reported') });
is(recorded(), 'failed', 'the failure is recorded');
my $segment = (sort glob "$repository/archive/main/*/*/*-*")[-2];
my ($name) = $segment =~ m{/(\w{24})-[^/]*$};
with_damage($segment, undef, sub { verify_says(1, qr/WAL file $name is missing/, 'a missing WAL file is reported') });
with_damage($segment, 20, sub { verify_says(1, qr/WAL file $name/, 'a damaged WAL file is reported') });
with_pgbackrest(q{case "$*" in *' info'*) pgbackrest "$@" | sed 's/"size":/&999999999/g'; exit;; esac},
    sub { verify_says(1, qr/not enough disk space.*--directory/s, 'a backup that does not fit is refused') });
is(recorded(), 'no_space', 'the refusal is recorded');

# -- a damaged page that pg_amcheck does not read
sql('CREATE INDEX hashed ON old_rows USING hash (n)', 'CHECKPOINT');
with_damage("$data/" . sql(q{SELECT pg_relation_filepath('hashed')}), 9000,
    sub { $cluster->backup_now('london', qw(--type full)) });
verify_says(1, qr/damaged pages/, 'a wrong page checksum is reported');
sql('DROP INDEX hashed');

# -- a killed test
with_pgbackrest(
    qq{case "\$*" in *archive-get*) p=\$(head -1 $copy/data/postmaster.pid); kill -STOP \$p}
        . q{ && kill -KILL $(ps -o ppid= -p $p);; esac},
    sub { verify_says(128 + 9, qr/restoring/, 'a test is killed while its server hangs') });
ok(-e "$copy/data" && copy_runs(), 'control: it has left the copy and the server');

# Newer versions of pgBackRest check a backup against the highest timeline.
PgHaCluster::write_file($segment =~ s{\w+/[^/]+$}{00000009.history}r, "1\t0/100000\tabandoned\n");
with_damage($segment, undef, sub {
    like(join(' ', $cluster->run_section('london', 'Restore tests')), qr/^0 .*has passed.*WARNING:  WAL file $name/s,
        'the next test, by the command of the manual, passes, and warns of a file that only the older backup needs');
});
like(sql('SELECT detail FROM ha_backup_history ORDER BY finished_at DESC LIMIT 1'), qr/$name/, 'it records that');
ok(!-e $copy && !copy_runs(), 'it has removed both');

shell("mkdir -p $dir/disk/london.verify; touch $dir/disk/london.verify/mine");
sql("ALTER SYSTEM SET pg_ha.backup_verify_directory = '$dir/disk'");
verify_says(1, qr{/disk/london.verify" exists, and is not a copy}, 'a directory of the user is refused');
ok(unlink("$dir/disk/london.verify/mine"), 'and keeps its files');

# -- indexes whose functions depend on the application's session
sql(q{CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT $1::date'},
    q{CREATE FUNCTION next_day(timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN day_of($1); END'},
    q{SET TimeZone = 'Asia/Tokyo'; CREATE TABLE visits AS SELECT timestamptz '2026-01-01 20:00+00' AS at;
        CREATE INDEX by_day ON visits (day_of(at)); CREATE INDEX ON visits (next_day(at))});
verify_says(0, qr/has passed/, 'they do not fail a good backup');
sql(q{CREATE FUNCTION compare(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT btint4cmp($1, $2)'},
    'CREATE OPERATOR CLASS own FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 compare(int, int)',
    'CREATE TABLE unsorted AS SELECT generate_series(1, 3) AS n',
    'CREATE INDEX reversed ON unsorted (n own, day_of(NULL))',
    q{CREATE OR REPLACE FUNCTION compare(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT btint4cmp($2, $1)'});
verify_says(1, qr/"reversed"/, 'control: the order of such an index is still checked');
sql('DROP TABLE unsorted');

# -- an index whose pages have valid checksums, but lack a row
sql('CREATE TABLE broken (n int PRIMARY KEY)',
    map { "UPDATE pg_index SET indisready = $_ WHERE indrelid = 'broken'::regclass" . ($_ eq 'true' ? '' : ';
        COMMIT; INSERT INTO broken VALUES (1)') } qw(false true));
verify_says(1, qr/pg_amcheck has failed.*broken_pkey/s, 'a damaged index is reported');

done_testing();
