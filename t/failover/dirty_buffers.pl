# SPDX-License-Identifier: PostgreSQL
#
# Stops, promotions and rewinds of servers whose checkpoints would take long. The steps that avoid a checkpoint, a
# replay or a copy lose nothing, also if the server is killed in them.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCrash;
use PgHaSafety;
use PgHaScenes;
use Test::More;

my $skipped = qr/skipping the shutdown checkpoint/;
my $hurried = qr/checkpoint starting: (?:immediate|fast)/;
my $lacks_checkpoint = 'SELECT c.timeline_id < m.timeline FROM pg_control_checkpoint() c, ha_members m WHERE is_self';
my $cluster;

sub others {
    my ($name) = @_;
    return grep { $_ ne $name } $cluster->names;
}

sub start_cluster {
    my (%options) = @_;
    $cluster = PgHaCrash->new(%options, limit => 600,
        settings => "shared_buffers = 48MB\nautovacuum = off\nlog_checkpoints = on\nwal_writer_delay = 10s\n");
    $cluster->start_all;
    make_filler($cluster, 100);
    $cluster->sql('london', 'CREATE TABLE wide WITH (fillfactor = 10) AS'
        . q{ SELECT n, 0 AS round, repeat('x', 500) FROM generate_series(1, 1500) n});    # one row in each page
    return;
}

# Returns the primary, once all members have more dirty buffers than a cheap checkpoint writes.
sub dirty_buffers {
    my $primary = $cluster->wait_whole;
    $cluster->sql($primary, 'CHECKPOINT');
    my $checkpoint = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    for my $standby (others($primary)) {
        $cluster->poll($standby, "SELECT pg_last_wal_replay_lsn() >= '$checkpoint'", 't', "$standby has it");
        $cluster->sql($standby, 'CHECKPOINT');
    }
    $cluster->sql($primary, 'UPDATE wide SET round = round + 1');
    return $cluster->wait_whole;
}

sub logs_from_now { return { map { $_ => $cluster->log_size($_) } $cluster->names }; }

sub replays_of { return scalar(() = $cluster->log_text(@_) =~ /redo starts at/g); }

sub all_have_the_same_rows {
    $cluster->compare_data($cluster->wait_whole, [ $cluster->names ], qw(filler wide));
    return;
}

sub stop_under_load {
    my $old = dirty_buffers();
    my $logs = logs_from_now();
    $cluster->sql($old, q{SET synchronous_commit = off; INSERT INTO filler VALUES (-1, 'asynchronous')});
    $cluster->stop($old);
    like($cluster->log_text($old, $logs->{$old}), $skipped, 'a primary with dirty buffers skips its checkpoint');
    is($cluster->exit_status($old), 0, '... and exits normally');
    my $new = $cluster->wait_primary(others($old));
    safety(is($cluster->sql($new, 'SELECT text FROM filler WHERE id = -1'), 'asynchronous', '... and loses no commit'));
    like($cluster->log_text($new, $logs->{$new}), qr/$old stopped cleanly/, '... and its stream ends in order');
    $cluster->start($old);
    $cluster->wait_home($old);

    $old = dirty_buffers();
    $cluster->ledger->start;
    $cluster->ledger->wait(100, 'before the stop');
    $cluster->stop($old);
    $new = $cluster->wait_primary(others($old));
    $cluster->ledger->wait(100, 'after the stop', $new);
    $cluster->start($old);
    $cluster->wait_home($old);
    $cluster->ledger->verify($new);
    unlike($cluster->log_text($_, $logs->{$_}), qr/rewound/, "$_ was not rewound") for $cluster->names;
    return;
}

sub stop_in_maintenance_mode {
    my $primary = dirty_buffers();
    $cluster->sql($primary, 'SELECT ha_pause()');
    my $log = $cluster->log_size($primary);
    $cluster->stop($primary);
    like($cluster->log_text($primary, $log), qr/checkpoint starting: shutdown/, 'without a failover it checkpoints');
    $cluster->start($primary);
    $cluster->sql($cluster->wait_primary, 'SELECT ha_resume()');
    return;
}

sub killed_while_stopping {
    my $old = dirty_buffers();
    $cluster->ledger->start;
    $cluster->ledger->wait(100, 'before the stop');
    my $log = $cluster->log_size($old);
    $cluster->hold_stream($old, (others($old))[0]);    # the stop waits for this walsender
    $cluster->request_stop($old, 'fast');
    $cluster->wait_log($old, $skipped, 'the stop has ended the WAL', $log);
    $cluster->power_off($old);
    my $new = $cluster->wait_primary(others($old));
    $cluster->start($old);
    $cluster->wait_home($old);
    $cluster->ledger->verify($new);
    return;
}

sub rewind_after_crash {
    my $old = dirty_buffers();
    my $logs = logs_from_now();
    $cluster->diverge($old, 100);
    $cluster->kill_everything($old);
    my $new = $cluster->wait_primary(others($old));
    $cluster->sql($new, q{INSERT INTO filler VALUES (-2, 'later')});
    $cluster->sql($new, q{SELECT pg_logical_emit_message(true, 'pad', repeat('x', 20000000))});
    $cluster->wait_log($new, qr/checkpoint starting: force/, 'the first checkpoint is spread', $logs->{$new});
    unlike($cluster->log_text($new, $logs->{$new}), $hurried, '... while no rewind waits for it');
    $cluster->start($old);
    $cluster->wait_home($old);
    my $log = $cluster->log_text($old, $logs->{$old});
    is(replays_of($old, $logs->{$old}), 2, 'the old primary replays once before its rewind, and once after');
    my ($copied) = $log =~ /need to copy (\d+) MB/;
    my $wal = $cluster->sql($new, 'SELECT sum(size)::bigint / 1048576 FROM pg_ls_waldir()');
    my $pages = 1500 * 8 / 1024;
    cmp_ok($wal, '>', 2 * $pages, 'the primary has much more WAL than pages have changed');
    cmp_ok($copied, '<', 2 * $pages, '... and pg_rewind does not copy that WAL');
    return;
}

# A restartpoint that is older than the primary's last checkpoint would make the successor hurry its first checkpoint.
sub switchover_during_restartpoint {
    my $old = dirty_buffers();
    $cluster->sql($old, 'CHECKPOINT');
    my $checkpoint = $cluster->sql($old, 'SELECT pg_current_wal_flush_lsn()');
    my $logs = logs_from_now();
    for my $standby (others($old)) {
        $cluster->poll($standby, "SELECT pg_last_wal_replay_lsn() >= '$checkpoint'", 't', "$standby has a checkpoint");
        $cluster->try_sql($standby, q{SET statement_timeout = 1000; SELECT pg_backup_start('spread')});
        $cluster->wait_log($standby, qr/restartpoint starting: force wait/, "$standby begins a spread restartpoint",
            $logs->{$standby});
    }
    $cluster->sql($old, $_) for 'UPDATE wide SET round = round + 1', 'SELECT ha_switchover()';
    my $new = $cluster->wait_whole;
    my ($as_standby) = $cluster->log_text($new, $logs->{$new}) =~ /\A(.*?)received promote request/s;
    is(scalar(() = $as_standby =~ /restartpoint complete/g), 2, 'the successor finishes it, and another, beforehand');
    return;
}

# A hanging disk is a reason for a switchover.
sub switchover_without_checkpoint {
    my $old = dirty_buffers();
    my $checkpointer = $cluster->outer_pid(
        $cluster->sql($old, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'}), $old);
    kill 'STOP', $checkpointer;
    my (undef, $answer, $notices) =
        $cluster->try_sql($old, q{SET statement_timeout = '16s'; SELECT ha_switchover()}, 60);
    like($notices, qr/waits for a checkpoint/, 'a switchover reports a slow checkpoint');
    like($answer, qr/handed over/, q{... and stops waiting for it within the caller's statement_timeout});
    kill 'CONT', $checkpointer;
    isnt($cluster->wait_whole, $old, '... and another member is the primary');
    return;
}

# A standby has WAL that the next primary lacks, and no restartpoint for the last checkpoint before it.
sub rewind_without_restartpoint {
    my $old = dirty_buffers();
    my ($ahead, $behind) = others($old);
    $cluster->sql($old, $_) for 'CHECKPOINT', q{INSERT INTO filler VALUES (-3, 'common')};
    $cluster->wait_whole;
    my $log = $cluster->log_size($ahead);
    $cluster->hold_stream($old, $behind);
    $cluster->sql($old, q{SET synchronous_commit = local; INSERT INTO filler VALUES (-4, 'diverged')});
    $cluster->poll($ahead, 'SELECT count(*) FROM filler WHERE id = -4', 1, "$ahead is ahead");
    $cluster->kill_everything($_) for $ahead, $old;
    $cluster->poll($behind, 'SELECT ha_failover(accept_data_loss => true) IS NOT NULL', 't', "$behind takes over");
    $cluster->start($_) for $ahead, $old;
    all_have_the_same_rows();
    like($cluster->log_text($ahead, $log), qr/rewound to/, 'a standby without a restartpoint is rewound');
    is(replays_of($ahead, $log), 2, '... and does not repeat its recovery for that');
    return;
}

# The new primary dies before its first checkpoint is complete. The first one is killed again when it has just marked
# its recovery as ended.
sub two_crashes {
    my $first = dirty_buffers();
    $cluster->diverge($first, 100);
    $cluster->kill_everything($first);
    my $new = $cluster->wait_primary(others($first));
    $cluster->arm_crash($first, after => 'write', process => 'node', path => '*/global/pg_control');
    $cluster->launch($first);
    $cluster->crash($first);
    $cluster->poll($new, $lacks_checkpoint, 'f', 'the checkpoint for a rewind does not wait for the rewind to begin');
    $cluster->start($first);
    $cluster->wait_home($first);
    all_have_the_same_rows();

    $first = dirty_buffers();
    $cluster->stop($first);
    $new = $cluster->wait_primary(others($first));
    $cluster->start($first);
    $cluster->wait_whole;
    $cluster->sql($new, $_) for 'SELECT count(*) FROM wide', 'UPDATE wide SET round = round + 1 WHERE n % 2 = 0';
    my $rounds = $cluster->sql($new, 'SELECT sum(round) FROM wide');
    is($cluster->sql($new, $lacks_checkpoint), 't', 'the new primary has no checkpoint on its timeline');
    $cluster->diverge($new, 100);
    $cluster->kill_everything($new);
    safety(is($cluster->sql($cluster->wait_primary(others($new)), 'SELECT sum(round) FROM wide'), $rounds,
        'no row is lost'));
    my $log = $cluster->log_size($new);
    $cluster->start($new);
    $cluster->wait_home($new);
    like($cluster->log_text($new, $log), qr/rewound to/, '... and it is rewound');
    is(replays_of($new, $log), PgHaCluster::major() >= 16 ? 2 : 3, '... with a further replay only before version 16');
    all_have_the_same_rows();
    return;
}

start_cluster(checksums => 1);
stop_under_load();
stop_in_maintenance_mode();
killed_while_stopping();
rewind_after_crash();
switchover_during_restartpoint();
switchover_without_checkpoint();
rewind_without_restartpoint();
two_crashes();
$cluster->end;

start_cluster(checksums => 0);
two_crashes();
done_testing();
