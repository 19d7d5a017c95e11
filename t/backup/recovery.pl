# SPDX-License-Identifier: PostgreSQL
#
# WAL that needs more than a plain replay: a DROP DATABASE, which takes effect before its commit, and the records of an
# extension. Also a setup whose object store refuses connections.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(nodes => ['london'], limit => 900, files => ['rmgr_module.so']);
my ($dir, $repository) = ($cluster->dir, $cluster->repository);
sub sql { my ($query) = @_; return $cluster->sql('london', $query, 60); }

$cluster->start_alone_with_backups;
$cluster->add_spare('spare', $repository);
sql('CREATE DATABASE shop CONNECTION LIMIT 7');
sql($_) for 'ALTER DATABASE template1 IS_TEMPLATE false', 'DROP DATABASE template1';    # no restore may need it
$cluster->backup_now('london');

# -- other clients commit while the DROP waits for its checkpoint
$cluster->write_rows('london', 1);
my $before = $cluster->now('london');
my $checkpointer = sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'});
$cluster->poll('london', "SELECT wait_event FROM pg_stat_activity WHERE pid = $checkpointer", 'CheckpointerMain',
    'the checkpointer is idle');
kill 'STOP', $checkpointer;
$cluster->start_program('drop', "$cluster->{bindir}/dropdb", '-h', $dir, '-p', $cluster->node('london')->{port},
    'shop');
$cluster->poll('london', q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'}, 1,
    'the DROP has marked the database as invalid');
$cluster->write_rows('london', 2);
my $during = $cluster->now('london');
$cluster->write_rows('london', 3);
kill 'CONT', $checkpointer;
$cluster->poll('london', q{SELECT count(*) FROM pg_database WHERE datname = 'shop'}, 0, 'it is dropped');
$cluster->archive_all('london');

my @limit = ('spare', 'shop', 'SELECT datconnlimit FROM pg_database WHERE datname = current_database()');
is(scalar $cluster->ask_restored(@limit, $before), 7, 'the time of the statement brings the database back');
is(scalar $cluster->ask_restored(@limit, $during), undef, 'a time within the statement is refused');
my ($named) = $cluster->last_restore =~ /"shop" is invalid.*--to '(.*?)'/s or diag($cluster->last_restore);
is(scalar $cluster->ask_restored(@limit, $named // $during), 7, 'the refusal names a time that works');
$cluster->restores_rows('spare', '1 2', 'the rest of that time can be restored', $during, '--accept-data-loss');

# -- an extension with a WAL resource manager
my $module = "$dir/rmgr_module.so";
sql("ALTER SYSTEM SET shared_preload_libraries = pg_ha, auto_explain, '$module'");
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary;
sql("CREATE FUNCTION rmgr_write() RETURNS pg_lsn LANGUAGE c AS '$module'");
sql('SELECT rmgr_write(); INSERT INTO ledger VALUES (4)');
$cluster->hactl_says('london', 0, qr/has passed/, 'a member knows a library that is newer than the backup',
    qw(backup verify));
$cluster->hactl_says('spare', 1, qr/records of an extension.*--preload/s, 'control: a new host does not',
    qw(restore --to latest));
$cluster->restores_rows('spare', '1 2 3 4', 'unless it is named', qw(latest --preload), $module);
sql('CREATE ROLE owner; ALTER DATABASE postgres SET role = owner');
$cluster->hactl_says('london', 0, qr/is done/, 'a default role does not prevent a backup', qw(backup now --type diff));
sql('SET role = none; ALTER DATABASE postgres RESET role');
sql('SELECT rmgr_write()');
$cluster->archive_all('london');
is(scalar $cluster->ask_restored('spare', 'postgres', 'SHOW shared_preload_libraries', 'latest'), $module,
    'a later backup names it, and the copy loads no other library') or diag($cluster->last_restore);

PgHaCluster::write_file("$dir/secrets", "s3-key=some-key\ns3-key-secret=some-secret\n");
$cluster->hactl_says('london', 1, qr/Connection refused.*Nothing has been changed/s, 'a closed S3 port is named',
    qw(backup setup --repository s3://bucket/path --secrets), "$dir/secrets",
    "--s3-endpoint=127.0.0.1:$cluster->{more_ports}[0]");

done_testing();
