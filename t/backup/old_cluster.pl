# SPDX-License-Identifier: PostgreSQL
#
# Backups of a cluster on a high timeline, with large WAL segments, and with an archiver that lags. No command copies
# the histories that no restore needs.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaAge qw(aged);
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(nodes => ['london'], limit => 600, segment_mb => 64, after_init => aged(timeline => 300));
my $dir = $cluster->dir;

sub histories_in { my ($repository) = @_; return scalar(() = glob "$repository/archive/*/*/*.history"); }

$cluster->start_alone_with_backups;
$cluster->must('london', qw(backup setup --second --no-encryption --repository), "$dir/second");
$cluster->backup_now('london', '--second');

my $archiver = $cluster->sql('london', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'});
$cluster->archive_all('london');
kill('STOP', $archiver) or die "kill $archiver: $!\n";
my $backup = $cluster->start_program('backup', 'sh', '-c', '"$@"; echo "status $?"', 'sh',
    $cluster->hactl_command('london', qw(backup now)));
my $oldest = q{SELECT min(modification) < now() - '65 s'::interval FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'};
$cluster->until_true(200, 'WAL has waited for 65 s', sub { sleep 2; $cluster->sql('london', $oldest) eq 't' });
kill 'CONT', $archiver;
$cluster->until_true(120, 'the backup ends', sub { !PgHaCluster::is_running($backup) });
like(PgHaCluster::read_file("$dir/backup.log"), qr/^status 0$/m, 'a backup outlasts an archiver that lags by a minute');

$cluster->hactl_says('london', 0, qr/pg_amcheck has checked/, 'it restores, with a min_wal_size for such segments',
    qw(backup verify));

cmp_ok(histories_in($cluster->repository), '<=', 10, 'the first repository has only recent histories');
cmp_ok(histories_in("$dir/second"), '<=', 2, 'and so has the second one');
done_testing();
