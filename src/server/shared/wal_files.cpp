// SPDX-License-Identifier: PostgreSQL
//
// Distinguishes the two reasons why WAL can end before a position that was flushed: an incomplete last record,
// which every busy primary may leave, and damage. No object here has a destructor.
#include "wal_files.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogreader.h"
}

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha {

namespace {

uint64 page_header_size(XLogRecPtr page) {
    return XLogSegmentOffset(page, wal_segment_size) == 0 ? SizeOfXLogLongPHD : SizeOfXLogShortPHD;
}

struct WalScan {
    List *history;
    ValidWal result;
};

// Like recovery, this reads the file of the newest timeline that reaches into the segment and has one.
int read_page_of_history(XLogReaderState *reader, XLogRecPtr page, int, XLogRecPtr, char *into) {
    auto *scan = static_cast<WalScan *>(reader->private_data);
    const XLogSegNo segment = page / static_cast<XLogRecPtr>(wal_segment_size);
    for (int i = 0; i < list_length(scan->history); i++) {
        const auto *entry = static_cast<const TimeLineHistoryEntry *>(list_nth(scan->history, i));
        char path[MAXPGPATH];
        XLogFilePath(path, entry->tli, segment, wal_segment_size);
        if (entry->begin / static_cast<XLogRecPtr>(wal_segment_size) > segment || access(path, F_OK) != 0)
            continue;
        scan->result.last_page = {entry->tli, page};
        return read_wal_file({entry->tli, page}, into, XLOG_BLCKSZ) ? XLOG_BLCKSZ : -1;
    }
    return -1;
}

// True if the WAL from `record` to `upto` is the beginning of one record, which is therefore no commit.
// Raises no error.
// The record's length says that it ends after `upto`, and the header of the last page before `upto` has to agree.
// So a damaged length does not pass for an incomplete record.
bool is_incomplete_record(XLogRecPtr record, WalPosition upto) {
    if (record % XLOG_BLCKSZ == 0)
        record += page_header_size(record);
    if (upto.lsn <= record)
        return true;
    uint32 length = 0; // its first field, which never crosses a page
    if (!read_wal_file({upto.timeline, record}, &length, sizeof(length)) || length < SizeOfXLogRecord)
        return false;

    const XLogRecPtr last_page = (upto.lsn - 1) / XLOG_BLCKSZ * XLOG_BLCKSZ;
    XLogRecPtr at = record;
    uint64 left = length;
    while (at < last_page) {
        const uint64 space = XLOG_BLCKSZ - at % XLOG_BLCKSZ;
        if (left <= space)
            return false;
        left -= space;
        at += space + page_header_size(at + space);
    }
    if (at + left <= upto.lsn)
        return false;
    if (at == record) // PostgreSQL flushes up to the end of a record or of a page
        return upto.lsn % XLOG_BLCKSZ == 0;
    XLogPageHeaderData header = {};
    return read_wal_file({upto.timeline, last_page}, &header, sizeof(header)) && header.xlp_magic == XLOG_PAGE_MAGIC &&
           header.xlp_pageaddr == last_page && (header.xlp_info & XLP_FIRST_IS_CONTRECORD) != 0 &&
           header.xlp_rem_len == left;
}

} // namespace

bool read_wal_file(WalPosition at, void *into, size_t size) {
    XLogSegNo segment = 0;
    XLByteToSeg(at.lsn, segment, wal_segment_size);
    char path[MAXPGPATH];
    XLogFilePath(path, at.timeline, segment, wal_segment_size);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    const ssize_t got = pread(fd, into, size, static_cast<off_t>(XLogSegmentOffset(at.lsn, wal_segment_size)));
    close(fd);
    return got == static_cast<ssize_t>(size);
}

bool replay_is_complete(WalPosition replayed, WalPosition upto) {
    return replayed >= upto || (!XLogRecPtrIsInvalid(replayed.lsn) && is_incomplete_record(replayed.lsn, upto));
}

ValidWal scan_wal(XLogRecPtr start, WalPosition upto) {
    WalScan scan = {readTimeLineHistory(upto.timeline), {start, {}}};
    XLogReaderRoutine routine = {};
    routine.page_read = read_page_of_history;
    XLogReaderState *reader = XLogReaderAllocate(wal_segment_size, nullptr, &routine, &scan);
    if (reader == nullptr)
        ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
    XLogBeginRead(reader, start);
    char *error = nullptr;
    while (scan.result.end < upto.lsn && XLogReadRecord(reader, &error) != nullptr)
        scan.result.end = reader->EndRecPtr;
    XLogReaderFree(reader);
    list_free_deep(scan.history);
    return scan.result;
}

XLogRecPtr end_of_record(XLogRecPtr start) {
    uint32 length = 0; // its first field, which never crosses a page
    if (!read_wal_file({GetWALInsertionTimeLine(), start}, &length, sizeof(length)) || length < SizeOfXLogRecord)
        return PG_UINT64_MAX;
    XLogRecPtr at = start;
    for (uint64 left = MAXALIGN64(length);;) {
        const uint64 space = XLOG_BLCKSZ - at % XLOG_BLCKSZ;
        if (left <= space)
            return at + left;
        left -= space;
        at += space + page_header_size(at + space);
    }
}

// The insert position is where the next record begins, which may be behind a page header.
XLogRecPtr end_of_last_record() {
    const XLogRecPtr next = GetXLogInsertRecPtr();
    if (XLogSegmentOffset(next, wal_segment_size) == SizeOfXLogLongPHD)
        return next - SizeOfXLogLongPHD;
    return next % XLOG_BLCKSZ == SizeOfXLogShortPHD ? next - SizeOfXLogShortPHD : next;
}

bool sync_and_close(int fd) {
    const bool synced = fd >= 0 && fsync(fd) == 0;
    const int error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
    return synced;
}

ssize_t read_start_of(const char *path, void *into, size_t size) {
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    const ssize_t got = read(fd, into, size);
    close(fd);
    return got;
}

} // namespace pg_ha
