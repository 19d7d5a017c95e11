# SPDX-License-Identifier: PostgreSQL
#
# A server and its repository lose power while a backlog is uploaded in parallel. Each file that counts as archived is
# in the repository afterwards, and the server fills the gap.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaPower;
use PgHaUploads;
use Test::More;

my $why_not = PgHaPower::unavailable();
plan(skip_all => $why_not) if $why_not;
PgHaBackup::skip_without_pgbackrest();
push @PgHaPower::ISA, 'PgHaUploads';

# The member "storage" is only the repository's disk.
my $cluster = PgHaPower->new(nodes => [qw(london storage)], more_ports => 1);
my $dir = $cluster->dir;
$cluster->{settings} .= "unix_socket_directories = '$dir'\narchive_timeout = 1h\n"
    . "pg_ha.backup_interval = 0\npg_ha.backup_verify_interval = 0\n";
mkdir "$dir/storage.disk/repository" or die "mkdir: $!\n";
symlink "$dir/storage.disk/repository", $cluster->repository or die "symlink: $!\n";
$cluster->wrap_pgbackrest;
$cluster->start_alone_with_backups;
$cluster->backup_now('london');

my @files = $cluster->write_backlog('london', 1 .. 8);
$cluster->archive_except(\@files, 3);
$cluster->until_true(60, 'the files before the gap are marked', sub { $cluster->marked('london', @files) == 3 });
$cluster->must_run('sync', "$dir/london.disk/data/pg_wal/archive_status");
PgHaCluster::write_file("$dir/repository/unflushed", 'text');
$cluster->cut_power(qw(storage london));
ok(!-s "$dir/repository/unflushed", 'control: the repository has lost what was not flushed');
is(scalar $cluster->marked('london', @files), 3, 'the marks end at the gap');
$cluster->marks_only_stored('london', 'each marked file has survived', @files);

$cluster->release;
$cluster->start('london');
$cluster->wait_primary('london');
$cluster->restores_rows('london', "@{[ 1 .. 8 ]}", 'the archive has all rows after the restart', 'latest');
done_testing();
