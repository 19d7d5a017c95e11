# SPDX-License-Identifier: PostgreSQL
#
# After each kind of recovery, a member becomes the primary, and must have what its predecessor had outside tables:
# prepared transactions, their locks, sequences, multixacts, commit timestamps and replication origins.
#
# Each case prepares three transactions: "early" before the checkpoint at which the recovery starts, "late" before a
# later checkpoint whose state file the member has, and "last" after all checkpoints.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaRestore;
use PgHaSafety;
use PgHaScenes qw(make_filler);
use PgHaShortForm qw(end_short_form);
use PgHaStartupWarnings qw(expect_startup_warning);
use Test::More;

my $cluster = PgHaRestore->new(limit => 900,
    settings => "max_prepared_transactions = 10\ntrack_commit_timestamp = on\nautovacuum = off\n");
$cluster->start_with_backups;
make_filler($cluster, 10);
my $primary = 'london';
sub sql { my ($query) = @_; return $cluster->sql($primary, $query); }
sql(<<'END');
CREATE SEQUENCE counter;
CREATE TABLE committed (n bigint);
CREATE TABLE in_doubt (gid text);
CREATE TABLE shared AS SELECT 1 AS n;
SELECT pg_replication_origin_create('publisher');
END

my %state_query = (
    'prepared transactions' => 'TABLE pg_prepared_xacts',
    'locks' => 'SELECT locktype, relation, transactionid, objid, mode FROM pg_locks WHERE pid IS NULL',
    'multixacts' => 'SELECT xmax, (pg_get_multixact_members(xmax)).* FROM shared',
    'commit timestamps' => 'SELECT n, pg_xact_commit_timestamp_origin(xmin) FROM committed',
    'replication origins' => 'SELECT external_id, remote_lsn FROM pg_replication_origin_status',
    'sequences' => 'SELECT max(n), max(n) <= (SELECT last_value FROM counter) FROM committed',
);
my @prepared;

# Changes all of that state. The row of a prepared transaction belongs to a subtransaction.
sub change {
    my ($gid) = @_;
    push @prepared, $gid;
    sql(q{SELECT pg_replication_origin_session_setup('publisher'); INSERT INTO committed VALUES (nextval('counter'));}
        . q{SELECT pg_replication_origin_xact_setup(pg_current_wal_insert_lsn(), now()); COMMIT;}
        . 'SELECT pg_replication_origin_session_reset()');
    sql("BEGIN; SELECT pg_advisory_xact_lock(hashtext('$gid')) FROM shared FOR SHARE;"
        . "SAVEPOINT s; INSERT INTO in_doubt VALUES ('$gid'); PREPARE TRANSACTION '$gid'");
    return;
}

sub change_and_checkpoint {
    my ($gid) = @_;
    change($gid);
    return sql('CHECKPOINT');
}

sub read_state {
    return { map { $_ => join "\n", sort split /\n/, sql($state_query{$_}) } keys %state_query };
}

sub standby { return (grep { $_ ne $primary } $cluster->names)[0]; }

sub promote {
    my ($name) = @_;
    $cluster->wait_standby_of($name, $primary);
    $cluster->switch_over($primary, $name);
    $primary = $cluster->wait_primary($name);
    return $cluster->wait_whole(120);
}

# VACUUM would remove the rows of a transaction that this primary does not know.
sub compare_and_commit {
    my ($before, $recovery) = @_;
    $cluster->give_up("there are no $_ to compare") for grep { $before->{$_} eq '' } sort keys %$before;
    safety(is_deeply(read_state(), $before, "after $recovery, the new primary has the same state"));
    sql($_) for 'VACUUM in_doubt', map { "COMMIT PREPARED '$_'" } @prepared;
    my $rows = sql('DELETE FROM in_doubt RETURNING gid');
    return safety(is_deeply([ sort split /\n/, $rows ], [ sort splice @prepared ], 'and each commits with its row'));
}

sub promote_and_compare {
    my ($name, $recovery) = @_;
    change('last');
    my $before = read_state();
    promote($name);
    return compare_and_commit($before, $recovery);
}

sub write_state_file {
    my ($name, $epoch, $xid) = @_;
    my $path = $cluster->data($name) . '/pg_twophase/' . (PgHaCluster::major() >= 17 ? $epoch : '') . $xid;
    PgHaCluster::write_file($path, '');
    return $path;
}

# Whether a copy or a crash leaves the file of "late" depends on timing, and on the order of a directory's entries.
sub add_late_file {
    my ($directory, $running) = @_;
    change_and_checkpoint('late');
    wait_replayed($running) if $running;
    my @files = glob $cluster->data($primary) . '/pg_twophase/*';
    return $cluster->must_run('cp', $files[-1], "$directory/pg_twophase");
}

# Returns the old primary, which is rewound when it starts.
sub diverge_and_fail_over {
    my (@late) = @_;
    my $old = $primary;
    change_and_checkpoint('early');
    change($_) for @late;
    $cluster->diverge($old, 100);
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    sql('CHECKPOINT');
    return $old;
}

sub rewind {
    my ($name) = @_;
    my $log = $cluster->log_size($name);
    $cluster->launch($name);
    $cluster->wait_log($name, qr/rewound to/, "$name is rewound", $log, 120);
    return $cluster->wait_standby_of($name, $primary);
}

sub wait_replayed {
    my ($name) = @_;
    my $end = sql('SELECT pg_current_wal_flush_lsn()');
    return $cluster->poll($name, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$name has replayed all WAL");
}

# Returns that standby's checkpointer, stopped as if just before the end of a restartpoint.
sub interrupt_restartpoint {
    my ($name) = @_;
    change_and_checkpoint('early');
    wait_replayed($name);
    $cluster->sql($name, 'CHECKPOINT');
    kill 'STOP', my $checkpointer = $cluster->process($name, 'checkpointer');
    add_late_file($cluster->data($name), $name);
    return $checkpointer;
}

# Replaces that member's data with a base backup, which has the state file of "late".
sub copy_with_late_file {
    my ($name, @options) = @_;
    my ($data, $source) = ($cluster->data($name), $cluster->node($primary));
    change('early');
    $cluster->stop($name);
    $cluster->must_run('rm', '-r', $data, $cluster->state_directory($name));
    $cluster->must_run("$cluster->{bindir}/pg_basebackup", '-D', $data, '-h', $source->{host}, '-p', $source->{port},
        qw(-U postgres -c fast --no-sync), @options);
    $cluster->bring_secret($name, $cluster->secret($primary));
    $cluster->write_node_settings($name);
    return add_late_file($data);
}

# -- a rewind
my $name = diverge_and_fail_over('late');
rewind($name);
promote_and_compare($name, 'a rewind');
end_short_form();

# -- a crash restart
$name = standby();
my $log = $cluster->log_size($name);
kill 'KILL', interrupt_restartpoint($name);
$cluster->wait_log($name, qr/reinitializing.*ready to accept/s, "$name restarts", $log);
promote_and_compare($name, 'a crash restart');

# -- a start after a crash, with the file of a transaction that ended before the oldest one in pg_xact
$name = standby();
interrupt_restartpoint($name);
$cluster->kill_everything($name);
my $ancient = write_state_file($name, 'FFFFFFFF', 'F0000000');
$cluster->start($name);
ok(!-e $ancient, 'an ancient state file is removed, and does not stop the start');
promote_and_compare($name, 'a crash');

# -- a new member, as "join" and "clone" leave it
$name = standby();
copy_with_late_file($name);
$cluster->start($name);
promote_and_compare($name, 'a base backup');

# -- a re-clone
$name = standby();
change('early');
$cluster->stop($name);
{
    local $cluster->{bindir} = $cluster->{bindir};
    $cluster->hold_pg_basebackup;
    PgHaCluster::write_file("$cluster->{dir}/hold_copied", '');
    $cluster->start($name);
}
$cluster->wait_standby_of($name, $primary);
$cluster->try_sql($name, 'SELECT ha_reinit()');
my $copy = $cluster->data($name) . '/pg_ha.clone';
$cluster->until_true(120, "$name has copied the primary", sub { -e "$copy/global/pg_control" });
add_late_file($copy);
unlink "$cluster->{dir}/hold_copied" or die "unlink: $!\n";
promote_and_compare($name, 'a re-clone');

# -- a restore, whose server does not load pg_ha. pgBackRest is paused between its checkpoint and its list of files.
change('early');
kill 'STOP', my $checkpointer = $cluster->process($primary, 'checkpointer');
my $backup = $cluster->start_program('backup', $cluster->hactl_command($primary, qw(backup now)));
my $backup_start = q{FROM pg_stat_activity WHERE query ~ 'pg_backup_start' AND application_name ~* 'pgbackrest'};
$cluster->poll($primary, "SELECT wait_event $backup_start", qr/^Checkpoint/, 'the backup waits for its checkpoint');
kill 'STOP', my @backup = PgHaCluster::family($backup);
kill 'CONT', $checkpointer;
$cluster->poll($primary, "SELECT state $backup_start", 'idle', 'the backup has begun');
change_and_checkpoint('late');
# The backup's pg_xact may also lack the page of such a transaction, which would stop the recovery.
my $far = write_state_file($primary, '00000000', '00100000');
kill 'CONT', @backup;
$cluster->until_true(120, 'the backup has ended', sub { !PgHaCluster::is_running($backup) });
unlink $far or die "$far: $!\n";
my $manifest = PgHaCluster::read_file(glob $cluster->repository . '/backup/*/latest/backup.manifest');
is(scalar(() = $manifest =~ m{^pg_data/pg_twophase/\w+=}mg), 3, 'the backup has both future state files');
change('last');
my $before = read_state();
$cluster->must_restore($primary, 'the cluster is restored', 'latest');
$cluster->adopt($_) for $cluster->names;
$primary = $cluster->wait_whole(120);
compare_and_commit($before, 'a restore');

is(join("\n", $cluster->startup_warnings), '', 'PostgreSQL has met none of these state files');
expect_startup_warning(qr/^removing future two-phase state file/, qr{^could not remove file "pg_twophase/});

# -- a base backup whose checkpoint is only in the archive
$name = standby();
copy_with_late_file($name, '--wal-method=none');
$cluster->must_run('cp', glob($cluster->data($primary) . '/pg_wal/*.history'), $cluster->data($name) . '/pg_wal');
$cluster->must_run('cp', '-a', $cluster->state_directory($primary) . '/backup', $cluster->state_directory($name));
$cluster->archive_all($primary);
$cluster->start($name);
promote_and_compare($name, 'a base backup without WAL');

# Returns a member that is rewound as by release 1.5, and still runs that way.
sub rewound_with_bug {
    my (@late) = @_;
    my $old = diverge_and_fail_over(@late);
    local $cluster->node($old)->{command} = [ 'env', 'PG_HA_PLANTED_BUG=future_prepared_kept',
        "$ENV{PG_HA_PLANTED_BINDIR}/postgres", '-D', $cluster->data($old) ];
    rewind($old);
    return $old;
}

SKIP: {
    skip('needs the module of `make planted-module`, as scripts/test has it', 1) if !$ENV{PG_HA_PLANTED_BINDIR};

    # -- an update of such a member after a restartpoint, when one of its two future transactions has ended
    $name = rewound_with_bug('late', 'ended');
    sql(q{ROLLBACK PREPARED 'ended'});
    pop @prepared;
    sql('CHECKPOINT');
    wait_replayed($name);
    $cluster->stop($name);
    $cluster->start($name);
    is(scalar(() = glob $cluster->data($name) . '/pg_twophase/*'), 2, 'only the files of "early" and "late" remain');
    promote_and_compare($name, 'a rewind by release 1.5 and an update');

    # -- the negative control, and the manual's damage check
    if (PgHaCluster::major() == 17 || PgHaCluster::major() == 18) {
        promote(rewound_with_bug('late'));
        is(sql('SELECT gid FROM pg_prepared_xacts'), 'early', 'control: with future_prepared_kept, "late" is lost');
        my ($check) = PgHaCluster::from_tree('docs/reference/damage-checks.md') =~ /^(SELECT file, pg_xact.*?;)/ms;
        like(sql($check), qr/\A[0-9A-F]{16}[|]aborted\z/, 'and the damage check finds its state file');
    }
}
done_testing();
