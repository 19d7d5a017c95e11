# SPDX-License-Identifier: PostgreSQL
#
# The primary uploads a backlog in parallel. One upload hangs while later ones finish, and then comes a kill, a
# switchover, a rewind or a restore. No file may count as archived beyond that gap, and no upload may stay behind.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaUploads;
use Test::More;

my $cluster = PgHaUploads->new(limit => 900, settings => "autovacuum = off\n");
my $dir = $cluster->dir;
$cluster->wrap_pgbackrest;
$cluster->start_with_backups('-o', "spool-path=$dir/spool");
$cluster->backup_now('london');

sub start_command {
    my ($log, @arguments) = @_;
    $cluster->start_program($log, 'sh', '-c', '"$@"; echo "status $?"', 'sh', $cluster->hactl_command(@arguments));
    return sub { -e "$dir/$log.log" ? PgHaCluster::read_file("$dir/$log.log") : '' };
}

# Releases the uploads once the command has looked for that file so often, or has ended.
sub passes_after_release {
    my ($output, $file, $count, $what) = @_;
    my $looks = sub { scalar $cluster->calls(qr{ repo-ls \S*/@{[ substr $file, 0, 16 ]}$}) };
    my $before = $looks->();
    $cluster->until_true(60, 'it waits', sub { $looks->() >= $before + $count || $output->() =~ /^status/m });
    $cluster->release;
    $cluster->until_true(120, 'it ends', sub { $output->() =~ /^status/m });
    return like($output->(), qr/^status 0/m, $what);
}

# -- a gap, while a restore test waits for its restore point
my @files = $cluster->write_backlog('london', 1 .. 4);
my $verify = start_command(qw(verify paris backup verify));
$cluster->poll('london', q{SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'}, 5, 'a restore point');
push @files, $cluster->sql('london', q{SELECT left(max(name), 24) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'});
my ($upload) = $cluster->archive_except(\@files, 1);
$cluster->poll('london', 'SELECT last_archived_wal FROM pg_stat_archiver', $files[0], 'the statistics end at the gap');
is_deeply([ $cluster->marked('london', @files) ], [ $files[0] ], 'and so do the marks');
$cluster->poll('paris', q{SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = 'pg_ha_archive'},
    sprintf('0/%X', hex(substr $files[1], 16) << 20), 'a standby retains the WAL from the gap on');
cmp_ok(getpriority(0, $upload), '>=', 10, 'the uploads have a low priority');
like($cluster->sql('london', q{SELECT current_setting('archive_library') || current_setting('archive_command')}),
    qr/^pgbackrest .* archive-push "%p"$/, 'the settings are unchanged');
passes_after_release($verify, $files[4], 4, 'the restore test waits for the WAL before its restore point');
is(scalar $cluster->calls(qr/ archive-push .*$files[3]/), 1, 'a file is uploaded once');

# -- a rehearsal, which knows only the repository
@files = $cluster->write_backlog('london', 5 .. 7);
$cluster->archive_except(\@files, 1);
passes_after_release(start_command(qw(rehearse paris backup rehearse)), $files[1], 1, 'a rehearsal waits for a gap');

# -- an upload is killed
@files = $cluster->write_backlog('london', 8 .. 11);
my @uploads = $cluster->archive_except(\@files, 1, 2);
kill 'KILL', $uploads[0];
$cluster->until_true(60, 'the file is tried again', sub { $cluster->calls(qr/ archive-push .*$files[1]/) == 2 });
ok(!PgHaCluster::is_running($uploads[1]), 'no other upload runs beside that attempt');
$cluster->marks_only_stored('london', 'a killed upload does not count', @files);
$cluster->release;
$cluster->archive_all('london') for 1 .. 3;    # after a failure, some files go one at a time

# -- a switchover
@files = $cluster->write_backlog('london', 12 .. 15);
@uploads = $cluster->archive_except(\@files, 0, 2);
$cluster->switch_over('london', 'paris');
$cluster->await_end_of('an upload ahead ends with the lease', $uploads[1]);
ok(PgHaCluster::is_running($uploads[0]), 'while the oldest still has time to finish');
$cluster->await_end_of('that one ends with the demotion', $uploads[0]);
$cluster->release;
$cluster->wait_whole;
$cluster->until_true(60, 'the successor has filled the gaps', sub { $cluster->stored(@files) == @files });

# -- The archiver is killed with its server, and its last WAL is rewound. One upload detaches, as a daemon does.
@files = $cluster->write_backlog('paris', 16 .. 18);
$cluster->keep_standbys('paris');
my @senders = map { $cluster->hold_stream('paris', $_) } qw(london rome);
my @abandoned = do {
    local $ENV{PGOPTIONS} = '-c synchronous_commit=local';
    $cluster->write_backlog('paris', -3 .. -1);
};
my $archiver = $cluster->{archiver};
$cluster->hold("$abandoned[2].detach");
$cluster->archive_except([ @files, @abandoned ], 1, 3, 5);
$cluster->until_true(20, 'one has detached', sub { $cluster->running_transfers($abandoned[2]) == 2 });
@uploads = $cluster->running_transfers($files[1], @abandoned[ 0, 2 ]);
my $detached = pop @uploads;
$cluster->kill_postmaster('paris', sub { kill 'KILL', $archiver, @senders });
$cluster->await_end_of('the uploads end with a killed archiver', @uploads);
ok(PgHaCluster::is_running($detached), 'control: one that has detached is seen to survive');
kill 'KILL', $detached;
$cluster->release;
my $primary = $cluster->wait_primary(qw(london rome));
$cluster->start('paris');
ok($cluster->bring_back('paris', $primary), 'the former primary is rewound');
$primary = $cluster->wait_whole;
is_deeply([ $cluster->stored(@abandoned) ], [ $abandoned[1] ], 'and uploads no more of its abandoned WAL');

# -- a restore of the cluster during a gap
@files = $cluster->write_backlog($primary, 19 .. 21);
$cluster->archive_except(\@files, 1);
$cluster->power_off;
$cluster->release;
$cluster->must_restore($primary, 'the cluster is restored', 'latest');
$cluster->all_have_rows("@{[ 1 .. 21 ]}", 'has all acknowledged rows, and no abandoned one');
$cluster->wait_whole;

# -- The new cluster finds a spool directory that calls its WAL archived.
@files = $cluster->write_backlog($primary, 22 .. 24);
$cluster->shell("mkdir -p $dir/spool/archive/main/out; cd $dir/spool/archive/main/out; touch " . join ' ',
    map {"$_.ok"} @files);
my $command = $cluster->sql($primary, 'SHOW archive_command');
$cluster->shell("cd $dir/$primary; PG_HA_BACKUP_DIRECTORY=$dir/$primary.pg_ha/backup; "
        . $command =~ s{%p"}{pg_wal/$files[0]" --archive-async}r);
is(scalar $cluster->stored(@files), 0, 'control: archive-async reports success for a file that is not stored');
$cluster->resume_archiver;
$cluster->archive_all($primary);
is_deeply([ $cluster->stored(@files) ], \@files, 'pg_ha stores those files');

# -- a command of the site's own
$cluster->sql($primary, "SELECT ha_config_set('archive_command', 'env $command')");
$cluster->poll($primary, 'SHOW archive_command', "env $command", 'the command has changed');
@files = $cluster->write_backlog($primary, 25 .. 27);
$cluster->hold($files[1]);
$cluster->resume_archiver;
$cluster->until_true(60, 'the second file is on its way', sub { $cluster->running_transfers($files[1]) });
is(scalar $cluster->calls(qr/$files[2]/), 0, 'control: another command gets one file at a time');
$cluster->release;
done_testing();
