# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --cluster is killed after each rename, on whichever member, and run again. Between the runs, every
# server that can start is started, as after a reboot. Old data and restored data must never run at the same time.
# One member has its WAL outside the data directory.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaRestore;
use POSIX qw(setsid);
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaRestore->new(limit => 3000, files => ['crash_point.so']);
my $dir = $cluster->dir;
$cluster->start_with_backups;
$cluster->stop('rome');
rename "$dir/rome/pg_wal", "$dir/rome_wal" or die "rename: $!\n";
symlink "$dir/rome_wal", "$dir/rome/pg_wal" or die "symlink: $!\n";
$cluster->start('rome');
$cluster->wait_whole;
$cluster->write_through_two_failovers('london');

# The commits of the target lie seconds apart, so that a relative time can name it.
my $primary = $cluster->wait_whole;
$cluster->write_rows($primary, 10);
my $target = time + 3;
$cluster->until_true(10, 'the target has passed', sub { time > $target + 3 });
$cluster->write_rows($primary, 11);
$cluster->fail_over($primary);
my $expected = join ' ', 1 .. 10;
my @command = $cluster->hactl_command('paris', $cluster->restore_arguments(int(time - $target) . ' seconds ago'));

mkdir "$dir/run" or die "mkdir: $!\n";

# Returns false if the command has ended before that rename.
sub is_killed_at {
    my ($number) = @_;
    unlink "$dir/run.crash.count", "$dir/run.crash.reached", "$dir/restore.log";
    PgHaCluster::write_file("$dir/run.crash", "after rename $number *pg_hactl *\n");
    my $pid = $cluster->start_program('restore', sub {
        setsid();
        exec 'env', '-C', "$dir/run", "LD_PRELOAD=$dir/crash_point.so", @command;
    });
    $cluster->until_true(240, 'the command ends or stops', sub {
        -e "$dir/run.crash.reached" || !PgHaCluster::is_running($pid)
    });
    return 0 if !-e "$dir/run.crash.reached";
    my @family = grep { PgHaCluster::read_file("/proc/$_/comm") =~ /^(pg_hactl|sh)$/ } PgHaCluster::family($pid);
    kill 'KILL', @family;
    $cluster->until_true(10, 'the command is dead', sub { !grep { PgHaCluster::is_running($_) } @family });
    return 1;
}

sub journals {
    return join '', map { PgHaCluster::read_file($_) } glob "$dir/*.restore/{journal,member}";
}

sub files {
    return join ' ', grep { !/[.]partial$|postmaster/ } glob join ' ',
        map { "$dir/$_/*" } $cluster->names, '*.before_restore_*', 'rome.restore/clone/pg_wal';
}

# "old" and "restored", as far as such servers run after an attempt to start all.
sub data_that_runs {
    my %found;
    for my $name ($cluster->names) {
        my $data = $cluster->data($name);
        PgHaCluster::run_command(90, "$cluster->{bindir}/pg_ctl", '-D', $data, '-l', "$data.log", 'start')
            if !-e "$data/postmaster.pid";
        my ($status, $has_later_row) = $cluster->try_sql($name, 'SELECT count(*) FROM ledger WHERE id = 11');
        $found{ $has_later_row ? 'old' : 'restored' } = 1 if $status == 0;
    }
    return join ' and ', sort keys %found;
}

# A run repeats some renames of the one before, so the number grows until a run gets further.
# The replay starts over each time, and gets larger strides.
my ($number, $kills, $checked_other_time, %seen, %ran) = (1, 0, 0);
for (my $journals = ''; is_killed_at($number); $kills++) {
    my $is_new = !$seen{ journals() . files() }++;
    if ($journals ne journals()) { ($number, $journals) = (1, journals()); }
    elsif (!$is_new) { $number += (() = $cluster->old_directories) ? 1 : 3 * $number; }
    next if !$is_new;
    my $running = data_that_runs();
    $ran{$running}++;
    next if $running ne '' || $checked_other_time++;
    $cluster->hactl_says('paris', 1, qr{is unfinished}, 'another time is refused after the first stop',
        $cluster->restore_arguments('latest'));
    $cluster->hactl_says('rome', 1, qr{started on paris is unfinished}, 'so is another host',
        $cluster->restore_arguments('latest'));
    $cluster->hactl_says('paris', 1, qr{is unfinished}, 'so is the cleanup', qw(restore cleanup --yes),
        $cluster->member_command);
}
like(PgHaCluster::read_file("$dir/restore.log"), qr{^The cluster is restored}m, "the last run ends, after $kills kills")
    or $cluster->give_up('the restore has failed');
cmp_ok($kills, '>', 100, 'it was killed at each step');
is_deeply([ sort keys %ran ], [ '', 'old', 'restored' ], 'old and restored data have each run, but never together');
$cluster->all_have_rows($expected, 'has exactly the rows until the time of the first run');
is(readlink "$dir/rome/pg_wal", "$dir/rome_wal", 'the WAL stays on its disk');
is(scalar(my @old = $cluster->old_directories), 3, 'each member keeps its old data, once');

$primary = $cluster->fail_over($cluster->wait_whole);
$cluster->write_rows($primary, 12);
$cluster->archive_all($primary);
$cluster->hactl_says('london', 0, qr{removed}, 'cleanup', qw(restore cleanup --yes), $cluster->member_command);
is_deeply([ glob "$dir/rome_wal.before_restore*" ], [], 'it includes the old WAL');

done_testing();
