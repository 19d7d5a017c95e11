# SPDX-License-Identifier: PostgreSQL
#
# The repository's disk is full, and the cluster is down with WAL that is not archived. A restore that needs that WAL
# is refused before any change. Any other restore opens the cluster, and archives that WAL once there is space.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use JSON::PP qw(decode_json);
use PgHaRestore;
use Test::More;

plan(skip_all => 'a small file system needs root and a mount namespace') if !PgHaMounts::possible();
no warnings 'once';    ## no critic (ProhibitNoWarnings)
local *PgHaRestore::before_root_is_dropped = sub { PgHaMounts::small_file_system($_[0]->repository, '64m') };

my $cluster = PgHaRestore->new(limit => 900);
my $filler = $cluster->repository . '/filler';
$cluster->start_with_backups;
$cluster->backup_now('london');
$cluster->write_rows('london', 1);
my $time = $cluster->now('london');
$cluster->write_rows('london', 2);
$cluster->archive_all('london');
PgHaCluster::run_command(60, qw(dd if=/dev/zero bs=4k), "of=$filler");
$cluster->write_rows('london', 3);
$cluster->switch_over('london', 'rome');
$cluster->write_rows($cluster->wait_whole, 5);
$cluster->poll($_, 'SELECT max(id) FROM ledger', 5, "$_ has the last row") for $cluster->names;

$cluster->hactl_says('paris', 0, qr{This restores.*WARNING: .*not enough space in the repository}s,
    'the checks do not wait for an archiver that cannot write', $cluster->restore_arguments($time, '--dry-run'));
$cluster->power_off;
$cluster->hactl_says('paris', 1, qr{not enough space in the repository.*needs that WAL.*No member has been stopped}s,
    'refused: "latest"', $cluster->restore_arguments('latest', '--dry-run'));

$cluster->hactl_says('paris', 1, qr{the restored cluster runs, but .* not archived.*run the same command again}s,
    'an archived time is restored, and the command says what is left', $cluster->restore_arguments($time));
$cluster->all_have_rows('1', 'has the rows of that time');
$cluster->write_rows($cluster->wait_whole, 4);
$cluster->sql('paris', q{SELECT ha_set('lease_duration', '7s')});
$cluster->hactl_says('london', 1, qr{is unfinished}, 'the old data stays while only it has that WAL',
    qw(restore cleanup --yes), $cluster->member_command);

unlink $filler or die "unlink: $!\n";
$cluster->archive_all('paris');    # with a placeholder for the history file of the switchover
$cluster->hactl_says('london', 1, qr{started on paris is unfinished}, 'the way back is refused without that WAL',
    $cluster->restore_arguments(qw(latest --timeline 1)));
my $postmasters = $cluster->postmasters;
my $result = decode_json($cluster->hactl_says('paris', 0, qr{"outcome": "done"}, 'with space, the command finishes',
        $cluster->restore_arguments($time, '--json')));
is($cluster->postmasters, $postmasters, 'it leaves the servers running');
is($cluster->sql('paris', q{SELECT value FROM ha_settings WHERE name = 'lease_duration'}), '7s', 'with their settings');
$cluster->all_have_rows('1 4', 'keeps the new row');
$cluster->hactl_says('paris', 0, qr{is done}, 'the restored cluster takes a backup', qw(backup now));

$cluster->must_restore('london', 'the way back', 'latest', '--timeline', $result->{old_timeline});
$cluster->all_have_rows('1 2 3 5', 'has the rows that were archived late');
done_testing();
