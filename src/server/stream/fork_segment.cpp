// SPDX-License-Identifier: PostgreSQL
//
// The segment in which a timeline begins, made of what lies here already.  PostgreSQL streams it from its first byte,
// also the part before the fork, which the timeline before has here under another name; and recovery takes the file
// of the newest timeline.  So a standby whose stream breaks before the fork is reached has less than it had: recovery
// finds its WAL ended before the fork, on a timeline that begins there only, and ends the server ("according to
// history file, WAL location ... belongs to timeline"), now and at every later start.
//
// Here that part is copied before the stream begins; the file appears under its name when it is whole and durable.
// So the stream can leave that part out.  Otherwise all commits would wait until it has crossed the network twice,
// once for each timeline.  Must never touch a file that exists.
//
// Runs in the walreceiver, where ereport(ERROR) ends the process.  No object here has a destructor.
#include "fork_segment.hpp"
#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "spare_segments.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "replication/walreceiver.h"
#include "storage/fd.h"
}

#include <fcntl.h>
#include <cerrno>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr int chunk = 1 << 20;
constexpr const char *temporary = XLOGDIR "/xlogtemp.pg_ha"; // after a crash, startup removes what has such a name

[[noreturn]] void give_up(const char *doing, const char *path) {
    const int error = errno != 0 ? errno : ENOSPC; // a short write
    drop_fork_copy();
    errno = error;
    ereport(ERROR, (errcode_for_file_access(), errmsg("pg_ha: could not %s file \"%s\": %m", doing, path)));
    pg_unreachable();
}

// Writes zeros where the file system cannot allocate, or was interrupted. `buffer` has the size of a chunk.
void allocate_rest(int out, int from, char *buffer) {
    errno = posix_fallocate(out, 0, wal_segment_size);
    if (errno == 0)
        return;
    if (errno != EINTR && errno != EOPNOTSUPP && errno != EINVAL)
        give_up("allocate", temporary);
    memset(buffer, 0, chunk);
    for (int at = from; at < wal_segment_size; at += chunk) {
        const int wanted = Min(chunk, wal_segment_size - at);
        errno = 0;
        if (pwrite(out, buffer, static_cast<size_t>(wanted), at) != wanted)
            give_up("write", temporary);
    }
}

// The first `length` bytes; zeros up to the end of the segment, which are not written but only set aside: after a failover
// commits wait for this.
void copy_up_to(const char *from, int length) {
    drop_fork_copy();
    const int in = OpenTransientFile(from, O_RDONLY | PG_BINARY);
    if (in < 0)
        give_up("open", from);
    const int out = OpenTransientFile(temporary, O_RDWR | PG_BINARY | O_CREAT | O_EXCL);
    if (out < 0)
        give_up("open", temporary);
    auto *bytes = static_cast<char *>(palloc(chunk));
    for (int copied = 0; copied < length;) {
        ProcessWalRcvInterrupts(); // this server may be the one to be promoted after all
        errno = 0;
        const int wanted = Min(chunk, length - copied);
        if (pread(in, bytes, static_cast<size_t>(wanted), copied) != wanted)
            give_up("read", from);
        errno = 0;
        if (pwrite(out, bytes, static_cast<size_t>(wanted), copied) != wanted)
            give_up("write", temporary);
        pg_flush_data(out, copied, wanted); // the disk begins; it is waited for when the file gets its name
        copied += wanted;
    }
    allocate_rest(out, length, bytes);
    pfree(bytes);
    CloseTransientFile(in);
    if (CloseTransientFile(out) != 0)
        give_up("close", temporary);
}

// Where the timeline that this entry stands for left the one before.
bool begins_within(const TimeLineHistoryEntry *entry, XLogRecPtr segment_start) {
    return entry->begin > segment_start && entry->begin - segment_start < static_cast<XLogRecPtr>(wal_segment_size);
}

// The newest file of an older timeline has everything before the fork: it was made or streamed in the same way.
void make_segment(const List *history, const TimeLineHistoryEntry *newest, XLogSegNo segment, XLogRecPtr segment_start) {
    char path[MAXPGPATH];
    XLogFilePath(path, newest->tli, segment, wal_segment_size);
    if (access(path, F_OK) == 0)
        return;
    for (int i = 1; i < list_length(history); i++) {
        const auto *older = static_cast<const TimeLineHistoryEntry *>(list_nth(history, i));
        char source[MAXPGPATH];
        XLogFilePath(source, older->tli, segment, wal_segment_size);
        if (access(source, F_OK) != 0)
            continue;
        copy_up_to(source, static_cast<int>(newest->begin - segment_start));
        (void)durable_rename(temporary, path, ERROR);
        return;
    }
}

} // namespace

// A recycled segment has other addresses.
bool has_page(TimeLineID timeline, XLogRecPtr page) {
    XLogSegNo segment;
    XLByteToSeg(page, segment, wal_segment_size);
    char path[MAXPGPATH];
    XLogFilePath(path, timeline, segment, wal_segment_size);
    const int in = OpenTransientFile(path, O_RDONLY | PG_BINARY);
    if (in < 0)
        return false;
    XLogPageHeaderData header;
    const bool whole = pread(in, &header, sizeof(header), XLogSegmentOffset(page, wal_segment_size)) == sizeof(header);
    CloseTransientFile(in);
    return whole && header.xlp_magic == XLOG_PAGE_MAGIC && header.xlp_pageaddr == page;
}

void drop_fork_copy() {
    (void)unlink(temporary);
}

// The page with the last byte that was replayed comes again.  A walreceiver that got nothing of a timeline would not mark
// its last segment as done, and this server would archive that fragment once it leads.
XLogRecPtr resume_point(TimeLineID timeline, XLogRecPtr segment_start) {
    const XLogRecPtr end = GetXLogReplayRecPtr(nullptr);
    if (end <= segment_start || end - segment_start >= static_cast<XLogRecPtr>(wal_segment_size))
        return segment_start;
    const XLogRecPtr page = (end - 1) / XLOG_BLCKSZ * XLOG_BLCKSZ;
    return has_page(timeline, page) ? page : segment_start;
}

void make_fork_segments(TimeLineID timeline, XLogRecPtr start) {
    if (timeline <= 1 || planted(Bug::fork_segment_streamed))
        return;
    List *history = readTimeLineHistory(timeline); // newest first
    const auto *newest = static_cast<const TimeLineHistoryEntry *>(linitial(history));
    for (XLogRecPtr begin = start; begin < newest->begin; begin += static_cast<XLogRecPtr>(wal_segment_size)) {
        XLogSegNo segment;
        XLByteToSeg(begin, segment, wal_segment_size);
        if (begins_within(newest, begin))
            make_segment(history, newest, segment, begin);
    }
    if (list_length(history) > 1)
        keep_spare_segments(static_cast<const TimeLineHistoryEntry *>(lsecond(history))->tli, timeline, newest->begin);
    list_free_deep(history);
}

} // namespace pg_ha
