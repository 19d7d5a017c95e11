# SPDX-License-Identifier: PostgreSQL
#
# WAL goes to the second repository and into a restore with several transfers at once, by pgBackRest's plain commands.
# The test holds one file, and sees later ones pass it.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaUploads;
use Test::More;

my $cluster = PgHaUploads->new(nodes => ['london']);
my $dir = $cluster->dir;
$cluster->wrap_pgbackrest;
$cluster->start_alone_with_backups;
$cluster->must('london', qw(backup setup --second --no-encryption --repository), "$dir/second");
$cluster->backup_now('london', '--second');
$cluster->must('london', qw(backup copy));

# The worker that starts the copies is frozen, so that files are left for the test's own.
my $copier = $cluster->sql('london', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_ha config'});
kill('STOP', $copier) or die "kill $copier: $!\n";
$cluster->until_true(60, 'no copy runs',
    sub { !grep { $_ != $copier && PgHaCluster::is_running($_) } PgHaCluster::family($copier) });
my @files = $cluster->write_backlog('london', 1 .. 6);
$cluster->resume_archiver;
$cluster->archive_all('london');

for my $case ([ 'archive-push', qw(backup copy) ], [ 'archive-get', qw(backup rehearse --second) ]) {
    my ($of_pgbackrest, @arguments) = @$case;
    PgHaCluster::write_file("$dir/calls", '');
    $cluster->hold($files[2]);
    my $pid = $cluster->start_program('held', $cluster->hactl_command('london', @arguments));
    $cluster->until_true(60, "$of_pgbackrest of a later file has begun beside the one that is held",
        sub { $cluster->calls(qr/ $of_pgbackrest .*$files[5]/) && $cluster->running_transfers($files[2]) });
    my @transfers = $cluster->running_transfers(@files);
    kill 'KILL', $pid;
    $cluster->await_end_of("no $of_pgbackrest outlives pg_hactl", @transfers);
    $cluster->release;
    $cluster->hactl_says('london', 0, qr//, "@arguments succeeds afterwards", @arguments);
    is(scalar $cluster->calls(qr/async/), 0, 'without the asynchronous mode');
}
kill 'CONT', $copier;
$cluster->restores_rows('london', "@{[ 1 .. 6 ]}", 'the second repository has all rows', qw(latest --second));
done_testing();
