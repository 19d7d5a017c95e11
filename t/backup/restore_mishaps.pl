# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --cluster from a member that has been down, with a member that is lost halfway, with an archive that
# turns out to be damaged, and with an archiver that was behind. The restored cluster fails over and takes backups.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaRestore;
use PgHaSafety;
use Test::More;

my $cluster = PgHaRestore->new(limit => 1800, more_ports => 1, settings => 'max_connections = 120');
my $dir = $cluster->dir;
my @cleanup = (qw(restore cleanup --yes), $cluster->member_command);
$cluster->start_with_backups;
$cluster->write_rows('london', 1);
$cluster->backup_now('london');
$cluster->write_rows('london', 2);
my $time = $cluster->now('london');
$cluster->write_rows('london', 3);

sub archived_segments {
    my ($prefix) = @_;
    return glob $cluster->repository . "/archive/main/*/*/$prefix*-*";
}

# -- paris misses some changes. The WAL of rome is in a directory that the server's user cannot rename.
$cluster->stop('rome');
mkdir "$dir/disk" or die "mkdir: $!\n";
rename "$dir/rome/pg_wal", "$dir/disk/wal" or die "rename: $!\n";
symlink "$dir/disk/wal", "$dir/rome/pg_wal" or die "symlink: $!\n";
chmod 0555, "$dir/disk";
$cluster->start('rome');
$cluster->wait_whole;
$cluster->poll('paris', 'SELECT max(id) FROM ledger', 3, 'paris has all rows');
$cluster->stop('paris');
PgHaCluster::append("$dir/paris/postgresql.conf",
    "data_directory = '$dir/paris'\nsynchronous_standby_names = 'from_before_pg_ha'\n");
$cluster->poll('london', q{SELECT liveness <> 'alive' FROM ha_members WHERE name = 'paris'}, 't', 'paris is down');
$cluster->sql('london', $_)
    for q{SELECT ha_config_set('work_mem', '7MB')}, q{SELECT ha_set('retention_size', '3GB')},
    q{SELECT ha_set('min_sync_standbys', '0')},    # the other standby is fenced next
    q{SELECT ha_config_replace(hba => 'host shop app 10.0.0.0/8 reject')}, q{SELECT ha_fence('rome', 'bad disk')},
    'SELECT ha_pause()';
$cluster->poll('london', q{SELECT count(*) FROM pg_hba_file_rules WHERE 'app' = ANY (user_name)}, 1, 'london has them');
$cluster->archive_all('london');

my $report = $cluster->must_restore('paris', 'a restore from a member that has been down', $time);
like($report, qr{WARNING: +rome: .*disk/wal" has to stay inside}, 'it warns of old data that a rewind would destroy');
$cluster->adopt($_) for $cluster->names;
safety(is($cluster->rows('london'), '1 2', 'the rows are restored'));
is($cluster->sql('paris', 'SHOW work_mem'), '7MB', 'the cluster-wide settings stay');
is($cluster->sql('paris', q{SELECT count(*) FROM pg_hba_file_rules WHERE 'app' = ANY (user_name)}), 1,
    'so do the rules for logins');
is($cluster->sql('paris', q{SELECT value FROM ha_settings WHERE name = 'retention_size'}), '3GB', 'so does ha_set()');
is($cluster->sql('paris', q{SELECT string_agg(name, ' ') FROM ha_members WHERE fenced}), 'rome', 'so do fences');
is($cluster->sql('paris', 'SELECT paused FROM ha_cluster'), 't', 'so does maintenance mode');
$cluster->try_sql('paris', $_) for 'SELECT ha_resume()', q{SELECT ha_unfence('rome')};
is($cluster->ask_old_data('paris', $cluster->{more_ports}[0], 'SELECT max(id) FROM ledger'), 3,
    'the old data opens, although the configuration names the data directory');

# -- the restored cluster fails over, archives, and takes a backup that passes its test
my $primary = $cluster->fail_over($cluster->wait_whole);
$cluster->write_rows($primary, 4);
$cluster->backup_now($primary, qw(--type diff));
$cluster->must_run($cluster->hactl_command('paris', qw(backup verify)));
is($cluster->sql($primary, 'SELECT failed_count FROM pg_stat_archiver'), 0, 'the archive refuses no file');

mkdir "$dir/london.before_restore_my_own_copy" or die "mkdir: $!\n";
$cluster->hactl_says('london', 0, qr{removed}, 'cleanup', @cleanup);
is_deeply([ $cluster->old_directories, glob "$dir/disk/wal/*before_restore*" ],
    ["$dir/london.before_restore_my_own_copy"], 'it removes only what a restore has made');
chmod 0755, "$dir/disk";

# -- rome is lost halfway, and joins again later. This restore goes back to the abandoned timeline.
my ($old_timeline) = $report =~ /To go back: .* --timeline (\d+)/;
my @abandoned = ('latest', '--timeline', $old_timeline);
$cluster->with_step_replaced('rome', 'follow', 'exit 255', sub {
    $cluster->hactl_says('london', 3, qr{is unfinished}, 'a member is lost halfway',
        $cluster->restore_arguments(@abandoned));
});
$cluster->must_run('mkdir', "$dir/rome/global", "$dir/rome/pg_wal");
$cluster->hactl_says('london', 1, qr{rome: .* has been filled again}, 'other data is not taken for the restored data',
    $cluster->restore_arguments(@abandoned));
my ($go_back) = $cluster->documented_commands('Going back');
my ($status, $output) = $cluster->run_documented('london', $go_back =~ s/\d+$/$old_timeline --without rome/r);
is($status, 0, "the restore ends without that member: $go_back") or $cluster->give_up($output);
$cluster->must_run('rm', '-r', "$dir/rome", "$dir/rome.pg_ha");
$cluster->clone('rome', 'london');
$cluster->start('rome');
$cluster->adopt($_) for $cluster->names;
$primary = $cluster->wait_whole;
$cluster->all_have_rows('1 2 3', 'has the rows from before the first restore');
is(keys %{ $cluster->members_with_other_rows('1 2 4') }, 3,
    'negative control: after a restore along another timeline, the check of the rows fails on each member');
$cluster->hactl_says('paris', 0, qr{removed}, 'the unfinished journal of rome is no longer in the way', @cleanup);

# -- a WAL file is lost after the replay, and "latest" needs a second replay
$cluster->write_rows($primary, 5);
$time = $cluster->now($primary);
$cluster->write_rows($primary, 6);
$cluster->archive_all($primary) for 1 .. 3;
my $lost = $cluster->sql($primary, 'SELECT last_archived_wal FROM pg_stat_archiver');
my ($restore) = reverse $cluster->documented_commands('Restoring the cluster');
(undef, $output) = $cluster->with_step_replaced('rome', 'retire', 'kill -INT $RESTORE; sleep 60',
    sub { $cluster->run_documented('paris', $restore, 'latest') });
like($output, qr{interrupted.*is unfinished}s, 'after Ctrl-C, the command says that the restore is unfinished');
my $loss = join ' ', archived_segments($lost), "$dir/*.before_restore_*/pg_wal/$lost";
$cluster->with_step_replaced('rome', 'retire', qq{"\$@"; rm -f $loss}, sub {
    $cluster->hactl_says('paris', 1, qr{$lost is missing.*another time}s, 'the archive is damaged after the stop',
        $cluster->restore_arguments('latest'));
});
$cluster->must_restore('paris', 'an earlier time is the way out', $time);
$cluster->all_have_rows('1 2 3 5', 'has the rows of that time');

# -- the cluster is down, and the archive ends before the time
$primary = $cluster->wait_whole;
$cluster->archive_all($primary);
$cluster->write_rows($primary, 7);
$time = $cluster->now($primary);
$cluster->write_rows($primary, 8);
$cluster->power_off;
$cluster->must_restore('london', 'a restore after the archiver was behind', $time);
$cluster->all_have_rows('1 2 3 5 7', 'has the commit that only pg_wal had');

done_testing();
