# SPDX-License-Identifier: PostgreSQL
#
# An interrupted backup, and one that does not fit, leave the repository as it was. Backups can be deleted from a full
# repository.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaSpare;
use Test::More;

plan(skip_all => 'mount points need root and a mount namespace') if !PgHaMounts::possible();
no warnings 'once';    ## no critic (ProhibitNoWarnings)
local *PgHaSpare::before_root_is_dropped = sub { PgHaMounts::small_file_system($_[0]->repository, '30m') };

my $cluster = PgHaSpare->new(nodes => ['london'], limit => 600);
my $repository = $cluster->repository;
sub says { my (@arguments) = @_; return $cluster->hactl_says('london', @arguments); }

sub leave_free {
    my ($size) = @_;
    return $cluster->shell("cat /dev/zero >>$repository/filler || truncate -s -$size $repository/filler");
}

$cluster->start_alone_with_backups;
my @labels = map { $cluster->backup_now('london') } 1 .. 3;
$cluster->archive_all('london');
my $files = "find $repository/backup -type f | sort";
my $before = $cluster->shell($files);

# The backup cannot end while the archiver is stopped.
my $archiver = $cluster->sql('london', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'});
my $backup = $cluster->start_program('interrupted', $cluster->hactl_command('london', qw(backup now)));
$cluster->until_true(120, 'a backup has begun', sub { @labels < (() = glob "$repository/backup/main/2*") });
kill 'STOP', $archiver;
$cluster->until_true(120, 'it has written files', sub { $cluster->shell($files) ne $before });
kill 'INT', $backup;
$cluster->until_true(120, 'Ctrl-C ends it', sub { !PgHaCluster::is_running($backup) });
kill 'CONT', $archiver;
is($cluster->shell($files), $before, 'an interrupted backup leaves no file');

$cluster->archive_all('london');
leave_free('1M');
says(1, qr/unable to write.*backup expire/s, 'a backup does not fit', qw(backup now));
is($cluster->shell($files), $before, 'and leaves no file');
$cluster->write_rows('london', 1);
$cluster->archive_all('london');

$cluster->shell("mkdir $repository/backup/main/20200101-000000F");
leave_free(0);
says(0, qr/failed backup 20200101-000000F.*delete full backup $labels[0].*deleted/s,
    'a backup is deleted from a full repository', qw(backup expire --yes --backup), $labels[0]);
$cluster->archive_all('london');
$cluster->stop('london');
leave_free(0);
says(0, qr/deleted/, 'also while the cluster is down', qw(backup expire --yes --force --backup), $labels[1]);
$cluster->start('london');
$cluster->wait_primary;
says(1, qr/no other backup can be restored/, 'the last one stays', qw(backup expire --yes --backup), $labels[2]);
$cluster->restores_rows('london', '1', 'and restores', 'latest');

done_testing();
