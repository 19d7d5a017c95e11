# SPDX-License-Identifier: PostgreSQL
#
# The commands of docs/restore.md bring a lost site back from encrypted S3, on Debian hosts with other names and without
# archive_mode. The test's notes are the transcript.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use JSON::PP qw(decode_json);
use PgHaBackup;
use PgHaDebianHosts;
use PgHaManual;
use PgHaRootShell;
use PgHaS3;
use PgHaSafety;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
plan(skip_all => 'needs SeaweedFS from conda-forge') if !$ENV{PG_HA_WEED};
if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }

my $hosts = PgHaRootShell->new(limit => 1800);
my $storage = "$hosts->{dir}/storage";
mkdir $storage or die "$storage: $!\n";
my $s3 = PgHaS3->new(dir => $storage, host => 'storage', address => '10.78.0.254', keys => { shop => 'secret' });
PgHaDebianHosts::must_run(qw(chown -R postgres), $storage);
$hosts->{root}->spawn("$ENV{PG_HA_TMP}/weed.log", qw(setpriv --reuid=postgres --regid=postgres --init-groups env -C /),
    $s3->server_command);
$hosts->start_over("$ENV{PG_HA_TMP}/logs");

sub type { my (@arguments) = @_; return $hosts->type(@arguments); }
sub psql { my ($query) = @_; return $hosts->psql($query); }
sub wait_for { my (@arguments) = @_; return $hosts->wait_for(@arguments); }

sub build {
    my ($host) = @_;
    $hosts->build($host, ($hosts->majors)[-1], $host eq 'db5' ? 'lost' : 'new');
    PgHaCluster::append($hosts->path($host, '/etc/hosts'), "$s3->{address} $s3->{host}\n");
    PgHaCluster::write_file($hosts->path($host, '/etc/s3.crt'), PgHaCluster::read_file($s3->certificate));
    return PgHaCluster::write_file($hosts->path($host, '/root/offsite.secrets'),
        "s3-key=shop\ns3-key-secret=secret\ncipher-pass=kept in a safe\n");
}

# Only the server's address is added, and the answer to the prompt.
sub documented {
    my ($page, $heading) = @_;
    my $server = '--s3-endpoint ' . $s3->endpoint . ' -o repo1-storage-ca-file=/etc/s3.crt';
    return map { s/(?=--s3-region)/$server /r =~ s/(?=--all-hosts-lost)/--confirm main /r }
        $hosts->printed("docs/$page.md", $heading);
}

build('db5');
type('db5', $_) for 'pg_hactl create', psql('SELECT pg_switch_wal()');
like(type('db5', documented('backups', 'Setting up')), qr/restarting db5 in place/, 'a sole server turns archiving on');
type('db5', psql('SELECT pg_current_xact_id(); COMMIT; SELECT pg_switch_wal()'));
my $unarchived = psql(q{SELECT count(*) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]+$'
    AND name < pg_walfile_name(pg_current_wal_insert_lsn())
    AND name || '.done' NOT IN (SELECT name FROM pg_ls_archive_statusdir())});
wait_for('db5', $unarchived, qr/^0$/, 'also for the WAL from before that restart');
PgHaDebianHosts::must_run($s3->bucket_command('offsite'));
type('db5', $_) for 'pg_hactl config set pg_ha.backup_second_retention=365d',
    documented('backups', 'A second repository'),
    psql('CREATE TABLE orders AS SELECT 1 AS id'), 'pg_hactl backup now --second';
type('db5', psql("INSERT INTO orders VALUES ($_); COMMIT; SELECT pg_switch_wal()")) for 2, 3;
wait_for('db5', $unarchived, qr/^0$/, 'all is archived');
type('db5', 'pg_hactl backup copy');

note('the site is lost, with its first repository');
$hosts->start_over("$ENV{PG_HA_TMP}/logs");
build($_) for qw(db1 db2 db3);
my ($restore, $create, $join) = documented('restore', 'After the loss of all hosts');
my $output = type('db1', $restore);
manual_shows('docs/restore.md', 'the server is stopped', $output =~ s/[(].* ago[)]/(2 hours ago)/gr);
my $printed = $create =~ s/^sudo //r;
like($output, qr/^  \Q$printed\E$/m, 'the restore prints the next command');
like(type('db1', $create), qr/8 full backups.* 365d .*is encrypted.*archives its WAL again/s,
    'the stanza keeps its retention');
type($_, $join) for qw(db2 db3);
wait_for('db1', 'pg_hactl status', qr/\Ahealthy/, 'the cluster is healthy');
my $rows = psql(q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM orders});
safety(is(type($_, $rows), "1 2 3\n", "$_ has all rows")) for qw(db1 db2 db3);

type('db1', psql('INSERT INTO orders VALUES (4)'));
my $scratch = decode_json(type('db2', 'pg_hactl restore --to latest --json 2>/dev/null'));
safety(is(type('db2', "$rows -h $scratch->{host}"), "1 2 3 4\n", "the old backup leads to the new cluster's commits"));
type('db2', 'pg_hactl restore --remove');

$output = join '', map { type('db1', $_) } documented('restore', 'Returning to two repositories');
like($output, qr/8 full backups.* 365d .pg_ha.backup_second_retention/, 'the retention follows the stanza back');

note('the new site is evacuated');
my $stop = 'pg_ctlcluster ' . ($hosts->majors)[-1] . ' main stop';
my ($copy) = documented('restore', 'Evacuating a site');
type('db3', $stop);
like($hosts->run('db3', $copy)->{text}, qr/on the primary, which is db1/, 'a stopped standby copies no WAL');
type('db1', $_) for psql('INSERT INTO orders VALUES (5)'), 'pg_hactl pause', $stop;
type('db2', $stop);
type('db1', $copy);
$scratch = decode_json(type('db3', 'pg_hactl restore --second --to latest --json 2>/dev/null'));
safety(is(type('db3', "$rows -h $scratch->{host}"), "1 2 3 4 5\n", 'the off-site repository has the last commit'));
fail($_) for $hosts->startup_warnings;
done_testing();
