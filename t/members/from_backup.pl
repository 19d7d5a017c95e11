# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl join --unattended restores the newest backup, and copies the primary if that backup cannot be used.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBackup;
use PgHaCluster;
use PgHaCtl;
use PgHaUnattended qw(install_three join_arguments boot wait_booted destroy);
use Test::More;

my $cluster = PgHaBackup->new(nodes => [qw(db1 db2 db3 db4)], limit => 900);
my $dir = $cluster->dir;
my @settings = qw(archive_mode=on wal_keep_size=1MB pg_ha.backup_interval=0 pg_ha.backup_verify_interval=0
    pg_ha.retention_size=0 pg_ha.lease_duration=5s log_replication_commands=on);
install_three($cluster, db1 => [ map { ('-c', $_) } @settings ]);
$cluster->must_run($cluster->hactl_command('db1', qw(backup setup --repository), $cluster->repository));
my $label = $cluster->backup_now('db1');

# The backup is of an earlier timeline and has an older pg_hba.conf, and only the archive has the WAL that follows it.
$cluster->archive_all('db1') for 1 .. 3;    # some are fetched ahead
$cluster->switch_over('db1', 'db2');
$cluster->wait_standby_of($_, 'db2') for qw(db1 db3);
my $fork = $cluster->sql('db2', 'SELECT pg_walfile_name(pg_current_wal_lsn())');
PgHaCluster::append($cluster->data('db2') . '/pg_hba.conf', "# newer than the backup\n");
$cluster->sql('db2', 'INSERT INTO ledger SELECT generate_series(1, 1000)');
$cluster->sql('db2', $_) for q{ALTER SYSTEM SET wal_keep_size = 0}, 'SELECT pg_reload_conf()';
$cluster->until_true(120, 'the primary has removed that WAL', sub {
    $cluster->archive_all('db2');
    $cluster->sql('db2', 'CHECKPOINT');
    return $cluster->sql('db2', "SELECT count(*) FROM pg_ls_waldir() WHERE name = '$fork'") == 0;
});

# The archive's highest timeline is an abandoned one, which began before the backup.
my ($history) = glob $cluster->repository . '/archive/main/*/00000002.history';
PgHaCluster::write_file($history =~ s/2(?=[.]history)/9/r, "1\t0/1\tno recovery target specified\n");

# Returns the output of join, and whether the primary has sent a base backup.
sub join_new_host {
    my (@options) = @_;
    my $offset = $cluster->log_size('db2');
    boot($cluster, 'db4', options => \@options);
    my $output = wait_booted($cluster, 'db4');
    $cluster->poll_rows('db4', 'SELECT count(*) FROM ledger', '1000', 'the new member has all rows');
    return ($output, scalar($cluster->log_text('db2', $offset) =~ /BASE_BACKUP/));
}

sub falls_back {
    my ($pattern) = @_;
    destroy($cluster, 'db4');
    my ($output, $has_copied) = join_new_host();
    like($output, $pattern, 'join reports why it uses no backup');
    return ok($has_copied, 'and copies the primary');
}

subtest 'only a copy can have another source' => sub {
    my $ctl = PgHaCtl->new($cluster);
    $ctl->says(0, qr/^would copy the data from \S+, or from a backup$/m, 'the default is the backup',
        join_arguments($cluster, 'db4', options => ['--dry-run']));
    $ctl->says(0, qr/^would copy the data from \S+$/m, '--source copies a member',
        join_arguments($cluster, 'db4', options => [qw(--dry-run --source db3)]));
};

subtest 'an interrupted restore is repeated' => sub {
    my $data = $cluster->data('db4');
    my @options = ('--waldir', "$dir/wal");
    my $pid = PgHaCtl->new($cluster)->start("$dir/killed.log", join_arguments($cluster, 'db4', options => \@options));
    $cluster->until_true(120, 'the restore has begun', sub { -e "$data/pg_hactl.copy/base" });
    kill 'KILL', $pid;
    waitpid $pid, 0;

    my ($output, $has_copied) = join_new_host(@options);
    like($output, qr/^removing what an interrupted.*^restoring backup $label/ms, 'the backup is restored again');
    ok(!$has_copied, 'the primary has sent no copy') or diag($output);
    like($output, qr/^testing \d+ WAL segments of the archive: 100 %$/m, 'the test of the WAL shows its progress');
    is(readlink "$data/pg_wal", "$dir/wal", 'the WAL is in --waldir');
    like(PgHaCluster::read_file("$data/pg_hba.conf"), qr/newer than the backup/, 'pg_hba.conf is the present one');
    unlike(PgHaCluster::read_file("$data/postgresql.auto.conf"), qr/restore_command|recovery_target/,
        'nothing overrides the recovery settings of the cluster');
};

subtest 'a missing or damaged WAL segment in the archive' => sub {
    my ($segment) = glob $cluster->repository . "/archive/main/*/*/$fork-*";
    rename $segment, "$dir/segment" or die "$segment: $!\n";
    falls_back(qr/no backup is used: the archive lacks WAL segment $fork/);
    PgHaCluster::write_file($segment, substr PgHaCluster::read_file("$dir/segment"), 0, 50);
    falls_back(qr/no backup is used: pgbackrest archive-get failed/);
    rename "$dir/segment", $segment or die "$segment: $!\n";
};

subtest 'a damaged backup' => sub {
    truncate $cluster->repository . "/backup/main/$label/bundle/1", 1000 or die "truncate: $!\n";
    falls_back(qr/no backup is used: pgbackrest restore failed/);
};

done_testing();
