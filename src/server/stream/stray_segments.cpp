// SPDX-License-Identifier: PostgreSQL
//
// Recycled segments get the names of a new timeline before that timeline has any WAL (spare_segments.cpp). If the
// promotion is interrupted, or the cluster abandons the timeline, those files stay. PostgreSQL removes only the ones
// behind the next fork, and archives every other old file that has no archive status.
//
// A file without WAL is removed here. A file that holds WAL for its position, such as the copied first segment, is
// never removed; it is marked as archived, unless it was completed and already has a status.
//
// No object here has a destructor.
#include "stray_segments.hpp"

#include "fork_segment.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "storage/fd.h"
}

#include <algorithm>
#include <unistd.h>

namespace pg_ha {

namespace {

// The removals are not flushed, since every start repeats them.
template <class Predicate> void discard_segments(const Predicate &is_stray) {
    int removed = 0;
    DIR *directory = AllocateDir(XLOGDIR);
    while (const dirent *entry = ReadDir(directory, XLOGDIR)) {
        if (!IsXLogFileName(entry->d_name))
            continue;
        TimeLineID timeline = 0;
        XLogSegNo segment = 0;
        XLogFromFileName(entry->d_name, &timeline, &segment, wal_segment_size);
        if (!is_stray(timeline))
            continue;
        char path[MAXPGPATH];
        XLogFilePath(path, timeline, segment, wal_segment_size);
        if (!has_page(timeline, segment * static_cast<XLogRecPtr>(wal_segment_size)) && unlink(path) == 0) {
            XLogArchiveCleanup(entry->d_name);
            removed++;
        } else if (!XLogArchiveIsReadyOrDone(entry->d_name)) {
            XLogArchiveForceDone(entry->d_name);
        }
    }
    FreeDir(directory);
    if (removed > 0)
        ereport(LOG, (errmsg("pg_ha: removed %d unused WAL segments of an abandoned timeline", removed)));
}

} // namespace

void discard_segments_outside(const History &history) {
    discard_segments([&history](TimeLineID timeline) {
        return std::none_of(history.begin(), history.end(),
                            [timeline](const TimelineEnd &entry) { return raw(entry.timeline) == timeline; });
    });
}

void discard_segments_between(TimeLineID parent, TimeLineID child) {
    if (child > parent + 1)
        discard_segments([parent, child](TimeLineID timeline) { return parent < timeline && timeline < child; });
}

} // namespace pg_ha
