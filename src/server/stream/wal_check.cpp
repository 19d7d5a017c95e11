// SPDX-License-Identifier: PostgreSQL
//
// Compares the WAL that recovery can read with the WAL that this member has claimed (I11, I12).
//
// Recovery starts a walreceiver only when it has replayed all that it can read in pg_wal. So each new walreceiver
// compares the replay position with the watermark, and the node worker reports the result. The startup process
// compares once more before it creates a timeline.
//
// No object here has a destructor.
#include "wal_check.hpp"

#include "shared/compat.hpp"
#include "shared/restore_command.hpp"
#include "shared/timeline_files.hpp"
#include "shared/wal_files.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "postmaster/startup.h"
#include "replication/walreceiver.h"
#include "storage/fd.h"
}

#include <algorithm>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long restart_poll_us = 10000;

// Where replay stood when the stream was requested. PostgreSQL reports that much as flushed before any WAL comes.
XLogRecPtr stream_floor = InvalidXLogRecPtr;

} // namespace

// The node worker triggers a promotion only after replay is complete, unless replay waits for the trigger itself,
// as on a delayed standby. A triggered promotion cannot be cancelled, so the server has to restart.
void check_end_of_replay() {
    if (PromoteIsTriggered() && !replay_is_complete(replay_position(), wal_state().promotion_needs)) {
        pg_atomic_write_u32(&shared->replay_fell_short, 1);
        for (;;) {
            wake_latch(shared->node_latch);
            ProcessStartupProcInterrupts();
            pg_usleep(restart_poll_us);
        }
    }
}

void check_local_wal() {
    const WalPosition replayed = replay_position();
    const WalState before = wal_state();
    if (before.replay_is_blocked(replayed))
        return; // recovery has not tried to read what was streamed
    const bool complete = replay_is_complete(replayed, before.mark.reported);
    const bool relay_complete = complete && before.relayed_to > before.mark.reported &&
                                before.relayed_to.timeline == replayed.timeline &&
                                replay_is_complete(replayed, before.relayed_to);
    WalPosition readable = replayed;
    if (XLogRecPtrIsInvalid(replayed.lsn)) { // even the checkpoint has to be streamed
        SpinLockAcquire(&WalRcv->mutex);
        readable = {WalRcv->receiveStartTLI, WalRcv->receiveStart};
        SpinLockRelease(&WalRcv->mutex);
        if (complete && !before.checked && !has_restore_command() && access(BACKUP_LABEL_FILE, F_OK) == 0)
            ereport(WARNING, (errmsg("pg_ha: this base backup has no WAL, so the server cannot open"),
                              errdetail("A member streams only after it has read its first checkpoint."),
                              errhint("Set restore_command, or take the backup again with pg_basebackup -X stream.")));
    }
    change_wal_state([&](WalState &state) {
        state.checked = true;
        state.checked_at = replayed.lsn;
        state.readable = readable;
        state.lost = complete ? WalPosition{} : before.mark.reported;
        state.complete_to = complete ? before.mark.reported : WalPosition{};
        if (relay_complete)
            state.complete_to = before.relayed_to;
        if (complete) {
            state.mark.reported = std::max(state.mark.reported, readable);
            state.mark.as_primary = state.mark.may_be_low = false;
        }
    });
    watermark_store();
}

// A member follows a lower term only under a new identity, which has acknowledged nothing. It could never stream up to
// a watermark on a higher timeline. The upstream server's own timeline proves nothing: it may be an old copy.
void forget_later_timelines() {
    const uint32 term = shared->gate.term();
    change_wal_state([term](WalState &state) {
        if (term == 0 || state.mark.reported.timeline <= term)
            return;
        state.mark.reported = state.readable;
        state.lost = state.complete_to = {};
    });
}

// Recovery that waits for the first page of a segment retries that page until it comes. It does not return to the
// beginning of the record, not even when a new timeline has replaced that record.
void note_stream_start(WalPosition requested) {
    const WalPosition replayed = replay_position();
    stream_floor = replayed.lsn;
    const bool blocked =
        !XLogRecPtrIsInvalid(replayed.lsn) && requested.timeline > replayed.timeline && requested.lsn > replayed.lsn;
    change_wal_state([&](WalState &state) {
        state.blocked_at = blocked ? replayed.lsn : InvalidXLogRecPtr;
        state.blocked_until = requested.lsn;
    });
}

[[gnu::hot]] void note_acknowledgement(WalPosition flushed) {
    if (flushed.lsn > stream_floor) {
        watermark_raise(flushed, false);
        change_wal_state([flushed](WalState &state) { state.readable = std::max(state.readable, flushed); });
    }
    watermark_store();
}

// PostgreSQL remembers how far earlier walreceivers have flushed. With damaged WAL below that position, recovery
// would read the same bad record and stop each new walreceiver before it streams, or PANIC on a missing segment.
// Without a start position, the next request for a stream resets the flush position.
void forget_unreplayed_stream() {
    const XLogRecPtr replayed = replay_position().lsn;
    const XLogRecPtr written = GetWalRcvWriteRecPtr();
    SpinLockAcquire(&WalRcv->mutex);
    if (replayed < std::max(written, WalRcv->flushedUpto))
        WalRcv->receiveStart = InvalidXLogRecPtr;
    SpinLockRelease(&WalRcv->mutex);
}

// A walreceiver writes into an existing segment whatever its size, and recovery reads only whole pages.
void extend_truncated_segments(TimeLineID timeline, XLogRecPtr first, XLogRecPtr last) {
    const auto size = static_cast<XLogRecPtr>(wal_segment_size);
    for (XLogSegNo segment = first / size; segment <= last / size; segment++) {
        char path[MAXPGPATH];
        XLogFilePath(path, timeline, segment, wal_segment_size);
        struct stat file = {};
        if (stat(path, &file) == 0 && file.st_size < wal_segment_size && truncate(path, wal_segment_size) != 0)
            ereport(ERROR, (errcode_for_file_access(), errmsg("pg_ha: could not extend file \"%s\": %m", path)));
    }
}

// The first segment of a timeline begins with WAL of the timeline before. If recovery fails in that part, it cannot
// return to the older timeline and ends the server, at every start. Without the file it streams both.
void set_aside_damaged_fork_segments() {
    const TimeLineID newest = wal_state().mark.reported.timeline;
    if (newest <= 1)
        return;
    bool valid = false;
    ControlFileData *control = get_controlfile(DataDir, &valid);
    const XLogRecPtr redo = control->checkPointCopy.redo;
    pfree(control);
    List *history = readTimeLineHistory(newest);
    const XLogRecPtr fork = static_cast<const TimeLineHistoryEntry *>(linitial(history))->begin;
    while (valid && redo < fork) {
        const ValidWal wal = scan_wal(redo, {newest, fork});
        if (wal.last_page.timeline <= tliOfPointInHistory(wal.end, history))
            break;
        char path[MAXPGPATH];
        XLogFilePath(path, wal.last_page.timeline, wal.last_page.lsn / static_cast<XLogRecPtr>(wal_segment_size),
                     wal_segment_size);
        const char *aside = psprintf("%s.damaged", path);
        (void)durable_rename(path, aside, FATAL);
        ereport(WARNING, (errmsg("pg_ha: renamed damaged WAL file \"%s\" to \"%s\"", path, aside),
                          errhint("Check the disk. Remove the file when this server streams again.")));
    }
    list_free_deep(history);
}

bool crashed_with_damaged_wal() {
    const WalPosition reported = wal_state().mark.reported;
    bool valid = false;
    ControlFileData *control = get_controlfile(DataDir, &valid);
    const bool crashed = valid && control->state != DB_SHUTDOWNED;
    const XLogRecPtr redo = control->checkPointCopy.redo;
    pfree(control);
    if (!crashed || reported.timeline != raw(timeline_of_wal()) || reported.lsn <= redo)
        return false;
    return !replay_is_complete({reported.timeline, scan_wal(redo, reported).end}, reported);
}

} // namespace pg_ha
