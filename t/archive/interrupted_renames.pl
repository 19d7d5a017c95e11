# SPDX-License-Identifier: PostgreSQL
#
# Recycled segments are renamed for a new timeline before that timeline has any WAL. The winner of an election, and a
# standby that follows it, are killed at each step of the renaming. No acknowledged row is lost, the server rejoins,
# and the archive gets no segment of a timeline that never existed.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCrash;
use PgHaSafety;
use PgHaStock;
use Test::More;

# With "always" a server archives whatever its next restartpoint finds without a mark. Each server has its own archive.
my $cluster = PgHaCrash->new(limit => 600, settings => <<'END');
fsync = on
wal_keep_size = 0
archive_mode = always
archive_command = 'cp %p "$PWD.archive/%f"'
pg_ha.min_sync_standbys = 1
END
mkdir $cluster->data($_) . '.archive' or die "mkdir: $!\n" for $cluster->names;
$cluster->start_all;
my ($primary, $rows) = ('london', 0);

sub write_segments {
    my ($count, $commit) = @_;
    my $insert = sub { 'INSERT INTO ledger VALUES (' . ++$rows . ', 0); COMMIT; SELECT pg_switch_wal();' };
    $cluster->sql($primary, "SET synchronous_commit = $commit; BEGIN; " . $insert->()) for 1 .. $count;
    return;
}

sub wait_for_replay {
    my (@standbys) = @_;
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has replayed all WAL") for @standbys;
    return;
}

# Returns the standby that will win the next election, and the other standby.
sub prepare {
    my ($winner, $follower) = grep { $_ ne $primary } $cluster->names;
    for my $name ($cluster->names) {
        my $priority = $name eq $follower ? 0 : 100;
        $cluster->write_node_settings($name, 'pg_ha.failover_priority' => $priority);
        kill 'HUP', $cluster->postmaster($name);
        $cluster->poll($winner, "SELECT priority FROM ha_members WHERE name = '$name'", $priority, "priority of $name");
    }
    write_segments(1, 'on');
    $cluster->sql($primary, 'INSERT INTO ledger VALUES (' . ++$rows . ', 0)');
    wait_for_replay($winner, $follower);
    add_spare_segments($cluster, $primary, 6);
    $cluster->wait_ready($primary);
    return ($winner, $follower);
}

# The primary gets WAL that no standby has. If it is elected again, the next timeline begins some segments later than
# the interrupted one, and PostgreSQL removes only the files behind that later point.
sub die_ahead {
    kill 'STOP', split /\n/, $cluster->sql($primary, 'SELECT pid FROM pg_stat_replication');
    write_segments(3, 'local');
    $cluster->kill_everything($primary);
    return;
}

# The archived segments of this server that belong to no timeline of the primary's history, or hold no WAL.
sub garbage_in_archive {
    my ($name) = @_;
    my $timeline = $cluster->sql($primary, 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)');
    my $history = PgHaCluster::read_file($cluster->data($primary) . "/pg_wal/$timeline.history");
    my %real = map { $_ => 1 } hex $timeline, $history =~ /^(\d+)\t/mg;
    return join ' ', map { s{.*/}{}r } grep {
        my ($of, $number) = map { hex } m{/(\w{8})\w{8}(\w{8})$};
        !$real{$of} || unpack('x8 Q', PgHaCluster::read_file($_)) != $number * 2**20;
    } glob $cluster->data($name) . '.archive/' . '[0-9A-F]' x 24;
}

sub archive_old_segments {
    my ($name) = @_;
    $primary = $cluster->wait_whole(120);
    write_segments(2, 'on');
    $cluster->sql($primary, 'CHECKPOINT');
    wait_for_replay(grep { $_ ne $primary } $cluster->names);
    my $redo = $cluster->sql($primary, 'SELECT redo_lsn FROM pg_control_checkpoint()');
    $cluster->poll($name, "SELECT bool_and(restart_lsn > '$redo'::pg_lsn - 1048576) FROM pg_replication_slots", 't',
        "no slot on $name retains the old segments");
    $cluster->sql($name, 'CHECKPOINT');
    $cluster->poll($name, q{SELECT count(*) FROM pg_ls_dir('pg_wal/archive_status') f WHERE f ~ 'ready$'}, 0,
        "$name has archived all that is marked");
    return;
}

sub check {
    my ($name, $step) = @_;
    archive_old_segments($name);
    safety(is($cluster->sql($name, 'SELECT count(*) FROM ledger'), $rows, "$step: $name has rejoined with all rows"));
    is(garbage_in_archive($name), '', "$step: its archive has only WAL of the cluster's history");
    unlink glob $cluster->data($name) . '.archive/*';
    return;
}

my $segment = '*/pg_wal/' . '[0-9A-F]' x 24;

# The winner creates the first segment and the history file of its timeline after the renaming.
for my $step (
    [ 'before the renames', before => 'rename', path => $segment ],
    [ 'between two renames', before => 'rename', path => $segment, number => 3 ],
    [ 'before the directory is flushed', before => 'fsync', path => '*/pg_wal' ],
    [ 'after the directory is flushed', after => 'fsync', path => '*/pg_wal' ],
    [ 'before the history file exists', before => 'rename', path => '*/pg_wal/*.history' ],
    [ 'after the history file exists', after => 'rename', path => '*/pg_wal/*.history' ],
) {
    my ($what, @point) = @$step;
    my ($winner, $follower) = prepare();
    my $next = $cluster->sql($primary, 'SELECT right(pg_walfile_name(pg_current_wal_lsn() + 1048576), 16)');
    $cluster->arm_crash($winner, process => 'startup', @point);
    die_ahead();
    $cluster->crash($winner);

    # A standby that is not restarted removes such files when it follows the next timeline.
    my $stray = sprintf '%s/pg_wal/%08X%s', $cluster->data($follower),
        $cluster->sql($follower, 'SELECT term FROM ha_cluster'), $next;
    PgHaCluster::write_file($stray, "\0" x 2**20);
    $cluster->start($primary);
    $cluster->wait_standby_of($follower, $cluster->wait_primary($primary));
    $cluster->sql($primary, 'INSERT INTO ledger VALUES (' . ++$rows . ', 0)');
    ok(!-e $stray, "$follower has removed a segment of the skipped timeline");
    $cluster->start($winner);
    check($winner, "the winner dies $what");
}

# A standby first renames the history file and the first segment into place, and flushes the directory after each.
for my $step (
    [ 'before the renames', before => 'rename', path => $segment, number => 2 ],
    [ 'between two renames', before => 'rename', path => $segment, number => 4 ],
    [ 'before the directory is flushed', before => 'fsync', path => '*/pg_wal', number => 3 ],
    [ 'after the directory is flushed', after => 'fsync', path => '*/pg_wal', number => 3 ],
) {
    my ($what, @point) = @$step;
    my ($winner, $follower) = prepare();
    $cluster->arm_crash($follower, process => 'walreceiver', @point);
    $cluster->kill_everything($primary);
    $cluster->crash($follower);
    $cluster->start($_) for $follower, $primary;
    check($follower, "a standby dies $what");
}

# The winner dies too, so the timeline for which the standby has renamed its segments is abandoned.
my ($winner, $follower) = prepare();
$cluster->arm_crash($follower, process => 'walreceiver', after => 'fsync', path => '*/pg_wal', number => 3);
die_ahead();
$cluster->crash($follower, $winner);
$cluster->start($_) for $follower, $primary;
$cluster->wait_primary($primary);
$cluster->wait_standby_of($follower, $primary);
$cluster->start($winner);
check($follower, 'the new timeline is abandoned');

# Negative control: PostgreSQL archives such a file if it is still there.
my $stray = 'FFFFFFFF' . $cluster->sql($primary, 'SELECT right(pg_walfile_name(pg_current_wal_lsn()), 16)');
PgHaCluster::write_file($cluster->data($follower) . "/pg_wal/$stray", "\0" x 2**20);
archive_old_segments($follower);
is(garbage_in_archive($follower), $stray, 'a segment that was not removed is found in the archive');
done_testing();
