# SPDX-License-Identifier: PostgreSQL
#
# A site that is restored on new Debian hosts has the settings of the lost one, and names those that cannot return. A
# copy for tests takes no backups, names what a small host lacks, and can be refreshed.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaBackup;
use PgHaRootShell;
use PgHaSafety;
use Test::More;

PgHaBackup::skip_without_pgbackrest();
if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }

my $hosts = PgHaRootShell->new(limit => 1500);
my $major = ($hosts->majors)[-1];
my $etc = "/etc/postgresql/$major/main";
my $restore = 'pg_hactl restore --cluster --all-hosts-lost --to latest --repository /mnt/backups --confirm main';
$hosts->start_over("$ENV{PG_HA_TMP}/logs");

sub type { my (@arguments) = @_; return $hosts->type(@arguments); }
sub sql { my (@arguments) = @_; return $hosts->sql(@arguments); }

sub archive_all {
    my $segment = sql('db1', 'SELECT pg_walfile_name(pg_switch_wal() - 1)');
    return $hosts->wait_for('db1', $hosts->psql("SELECT last_archived_wal >= '$segment' FROM pg_stat_archiver"),
        qr/^t$/, 'all WAL is archived');
}

# A protocol setting counts with the value that is in force. The others left out here name a host or a repository.
sub settings_of {
    my ($host) = @_;
    return { map { split /[|]/, $_, 2 } split /\n/, sql($host, <<'END') };
SELECT name, coalesce((SELECT coalesce(value, own) FROM ha_settings h WHERE 'pg_ha.' || h.name = s.name), setting)
FROM pg_settings s WHERE name !~ '^(primary_|synchronous_standby_names|(archive|restore)_command$)'
    AND name !~ '^pg_ha.(node_name|advertise_address|peers|backup_repository|config_version)$'
END
}

$hosts->build($_, $major, 'lost') for qw(db1 db2);
PgHaCluster::append($hosts->path('db1', "$etc/postgresql.conf"), <<'END');
max_connections = 130
max_locks_per_transaction = 256
max_prepared_transactions = 20
work_mem = 7MB
log_line_prefix = '%m \\ ''site'' '
ssl_cert_file = '/etc/site.crt'
logging_collector = on
log_directory = '/var/log/site'
pg_ha.hook_command = 'true a-token'
END
type('db1', $_) for 'touch /etc/site.crt', 'install -d -o postgres /var/log/site', 'pg_hactl create',
    'pg_hactl backup setup --repository /mnt/backups';
type('db2', 'pg_hactl join db1');
type('db1', "pg_hactl config set $_") for qw(min_sync_standbys=1 lease_duration=3s retention_time=2h);
type('db1', "echo 'pg_ha.http_port = 8008' >>$etc/postgresql.conf; systemctl restart postgresql\@$major-main");
$hosts->wait_for('db1', $hosts->psql('SELECT ha_is_primary()'), qr/^t$/, 'a later change of the file is in effect');
type('db1', 'pg_hactl backup now');
my $before = settings_of('db1');
is("@$before{qw(max_connections pg_ha.min_sync_standbys pg_ha.http_port)}", '130 1 8008', 'control: these are set');

subtest 'a copy on a small host' => sub {
    type('db1', 'pg_hactl config set shared_buffers=4GB');
    archive_all();
    $hosts->build('db4', $major, 'new');
    type('db4', "printf '[Service]\\nLimitAS=2G\\n' | install -D -m 644 /dev/stdin"
        . " /etc/systemd/system/postgresql\@$major-main.service.d/small.conf; systemctl daemon-reload");
    type('db4', $restore);
    like(type('db4', 'pg_hactl create', 1), qr/error: .*shared memory.*shared_buffers.*\nHINT: .*config set/,
        'create names the setting');
    like($hosts->run('db4', $_)->{text}, qr/Lower shared_buffers/, "so does $_")
        for 'pg_hactl status', 'pg_hactl doctor';
    type('db4', 'pg_hactl config set shared_buffers=32MB');
    like(type('db4', 'pg_hactl create'), qr/backups and WAL archiving are off/,
        'the repeated command turns backups off');
    unlike($hosts->run('db4', 'pg_hactl doctor')->{text}, qr/^FAIL ++(?!failover)|^[2-9] to fix/m,
        'the copy only lacks more members');
    like(type('db4', 'pg_hactl restore --cluster --to latest --dry-run', 1), qr/backups are off\nHINT: .*refresh/,
        'a restore of the copy is refused with its cause');
    like(type('db4', $restore, 1), qr/HINT: .*To refresh a copy/, 'and so is the first command');
};

subtest 'the copy is refreshed' => sub {
    type('db1', 'pg_hactl config reset shared_buffers');
    sql('db1', $_) for 'CREATE DATABASE abroad',
        q{UPDATE pg_database SET datcollate = 'xx_XX.UTF-8', datallowconn = false WHERE datname = 'abroad'};
    archive_all();
    type('db4', $_) for $hosts->printed('docs/restore.md', 'A copy for tests');
    like(type('db4', $_), qr/lacks the locale "xx_XX.UTF-8"/, 'a missing locale is named')
        for $restore, 'pg_hactl create';
    like(type('db4', 'pg_hactl doctor', 1), qr/^FAIL +locales .*abroad/m, 'also by doctor');
    is(sql('db4', 'SHOW pg_ha.backup_repository'), '', 'its backups are off again');
    $hosts->power_off('db4');
    sql('db1', 'DROP DATABASE abroad');
};

subtest 'the site is lost' => sub {
    sql('db1', q{BEGIN; CREATE TABLE in_doubt (); PREPARE TRANSACTION 'open'});
    archive_all();
    $hosts->power_off(qw(db1 db2));
    $hosts->build($_, $major, 'new') for qw(db3 db5);
    like(type('db3', $restore), qr{do not return: ssl_cert_file: .*"/etc/site.crt" cannot be read},
        'the restore names the setting that cannot return, and its cause');
    type('db3', 'pg_hactl create --take-over');
    is($hosts->run('db3', "find $etc -type f -perm -o+r | xargs grep -l a-token")->{text}, '',
        'no other user can read the values');
    like(type('db5', 'pg_hactl join db3'), qr/will differ.*pg_ha.hook_command is not set here/s,
        'join names the hook that this host lacks');
    my $after = settings_of('db3');
    safety(is_deeply([ grep { $after->{$_} ne $before->{$_} } sort keys %$before ],
        ['log_directory'], 'all other settings are those of the lost site'));
    like($after->{ssl_cert_file}, qr/self_signed[.]pem\z/, '... and neither site had a usable certificate of its own');
    is(sql('db5', q{SELECT coalesce(value, own) FROM ha_settings WHERE name = 'min_sync_standbys'}), 1,
        'the standby has min_sync_standbys too');
    sql('db3', q{COMMIT PREPARED 'open'});
    $hosts->power_off('db5');
    $hosts->wait_for('db3', 'pg_hactl events', qr/commits_wait/, 'no commit has a single copy');
};
fail($_) for $hosts->startup_warnings;
done_testing();
