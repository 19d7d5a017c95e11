// SPDX-License-Identifier: PostgreSQL
//
// A server keeps old segments for the WAL to come, up to max_wal_size.  They have the names of its timeline.  When another
// timeline begins, PostgreSQL renames ten of them and removes the others, and waits for the disk each time.  A promotion
// ends only after that: half a second for each GB, where it was measured.  A standby replays nothing meanwhile.
//
// Here all get their new names just before, with one wait for the disk.  So PostgreSQL finds nothing to remove, and need not fill
// new ones with zeros while commits wait.  Must never rename a segment that holds WAL of its own place, or replace a file.
// If the new timeline is abandoned, stray_segments.cpp removes the renamed files.
//
// Runs in the startup process and in the walreceiver.  No object here has a destructor.
#include "spare_segments.hpp"
#include "archive_hold.hpp"
#include "fork_segment.hpp"
#include "last_segment.hpp"
#include "shared/shmem.hpp"
#include "stray_segments.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "storage/fd.h"
}

#include <cstdio>
#include <unistd.h>

namespace pg_ha {

// Undoes what archive_at_start() has prepared for a promotion without replay.
void segments_at_start_of_replay() {
    TimeLineID timeline;
    (void)GetXLogReplayRecPtr(&timeline);
    forget_kept_segment_names(timeline);
    release_wal_archiving();
}

// The last record is replayed, and the walreceiver has ended.  Not for a promotion by hand: if that breaks off, another server
// gets the number, and its timeline would find files here that are not its own.
void segments_at_end_of_replay() {
    TimeLineID replayed;
    const XLogRecPtr end = GetXLogReplayRecPtr(&replayed);
    const TimeLineID won = pg_atomic_read_u32(&shared->won_timeline);
    if (won <= replayed || !PromoteIsTriggered())
        return;
    keep_spare_segments(replayed, won, end);
    keep_last_segment_name(replayed, end);
    hold_wal_archiving();
}

// WAL has no gaps, so behind a segment without any there is none.  Where the first one has some, such as half a record, all are left
// to PostgreSQL.  So is whatever cannot be renamed.
void keep_spare_segments(TimeLineID left, TimeLineID begun, XLogRecPtr fork) {
    discard_segments_between(left, begun);
    const XLogSegNo first = (fork - 1) / static_cast<XLogRecPtr>(wal_segment_size) + 1;
    if (has_page(left, first * static_cast<XLogRecPtr>(wal_segment_size)))
        return;
    XLogSegNo segment = first;
    for (;; segment++) {
        char from[MAXPGPATH], to[MAXPGPATH];
        XLogFilePath(from, left, segment, wal_segment_size);
        XLogFilePath(to, begun, segment, wal_segment_size);
        if (access(to, F_OK) == 0 || rename(from, to) != 0)
            break;
    }
    if (segment > first) // before a commit is written into one
        fsync_fname(XLOGDIR, true);
}

} // namespace pg_ha
