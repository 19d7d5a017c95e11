// SPDX-License-Identifier: PostgreSQL
//
// Restores WAL segments from the archive for a member's recovery.
//
// PostgreSQL asks the archive first, waits for it without a limit, and replaces the local segment with whatever
// comes. On a member the local WAL holds acknowledged commits, and one bad archive file would reach all members.
// So the walreceiver runs restore_command instead of the startup process. It starts only after recovery has read all
// local WAL, it can cancel the command, and it checks the file before it installs it. Votes and promotions never
// wait for it in synchronous mode.
//
// No object here has a destructor.
#include "archive_restore.hpp"

#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "shared/restore_command.hpp"
#include "shared/shell.hpp"
#include "shared/wal_files.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "replication/walreceiver.h"
#include "storage/lwlock.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long restore_poll_ms = 2;
constexpr long restore_poll_slow_ms = 50; // after the first second
constexpr uint64 second_ns = UINT64CONST(1000000000);

pid_t restore_pid = 0;

// Named by process, since the command of a walreceiver that crashed may still be writing.
char restored_path[MAXPGPATH];

bool promotion_asks() {
    return pg_atomic_read_u32(&shared->archive_asked) != pg_atomic_read_u32(&shared->archive_answered);
}

// A primary that has the WAL is faster than the archive, and commits may wait for the stream.
bool archive_is_wanted(bool (*can_stream)()) {
    if (promotion_asks() || pg_atomic_read_u32(&shared->stream_lacks_wal) != 0)
        return true;
    return pg_atomic_read_u32(&shared->archive_unneeded) == 0 && !can_stream();
}

// True if the command has reported success. The timeout allows for 1 MB/s.
bool run_restore_command(const char *name, bool (*can_stream)()) {
    (void)unlink(restored_path);
    restore_pid = start_restore_command(name, restored_path);
    const uint64 started = boot_now_ns();
    const uint64 timeout_s = 60 + static_cast<uint64>(wal_segment_size >> 20);
    pg_atomic_write_u64(&shared->restoring_since_ns, started);
    int status = 0;
    while (restore_pid != 0 && archive_is_wanted(can_stream)) {
        if (const pid_t ended = waitpid(restore_pid, &status, WNOHANG); ended != 0) {
            restore_pid = 0;
            pg_atomic_write_u64(&shared->restoring_since_ns, 0);
            return ended > 0 && WIFEXITED(status) && WEXITSTATUS(status) == 0;
        }
        const uint64 waited = boot_now_ns() - started;
        if (waited >= timeout_s * second_ns) {
            ereport(LOG, (errmsg("pg_ha: restore_command did not finish for \"%s\" within %d s", name,
                                 static_cast<int>(timeout_s))));
            break;
        }
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
                        waited < second_ns ? restore_poll_ms : restore_poll_slow_ms, WAIT_EVENT_RESTORE_COMMAND);
        ResetLatch(MyLatch);
        ProcessWalRcvInterrupts();
    }
    cancel_restore();
    return false;
}

// The number of bytes at the start of two files that are equal; 0 if one of them cannot be read.
uint64 common_prefix(const char *one, const char *other) {
    const int files[] = {open(one, O_RDONLY | O_CLOEXEC), open(other, O_RDONLY | O_CLOEXEC)};
    PGAlignedXLogBlock a;
    PGAlignedXLogBlock b;
    uint64 equal = 0;
    while (read(files[0], a.data, XLOG_BLCKSZ) == XLOG_BLCKSZ && read(files[1], b.data, XLOG_BLCKSZ) == XLOG_BLCKSZ) {
        const auto same = std::mismatch(a.data, a.data + XLOG_BLCKSZ, b.data).first - a.data;
        equal += static_cast<uint64>(same);
        if (same < XLOG_BLCKSZ)
            break;
    }
    for (const int fd : files)
        if (fd >= 0)
            close(fd);
    return equal;
}

// The end of the pages at the start of a segment that have their own address. Zeros and recycled pages do not.
XLogRecPtr end_of_pages(const char *path, XLogRecPtr segment_start) {
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return segment_start;
    XLogPageHeaderData header = {};
    XLogRecPtr page = segment_start;
    while (pread(fd, &header, sizeof(header), static_cast<off_t>(page - segment_start)) == sizeof(header) &&
           header.xlp_magic == XLOG_PAGE_MAGIC && header.xlp_pageaddr == page)
        page += XLOG_BLCKSZ;
    close(fd);
    return page;
}

// Why the restored file must not replace the local segment; null if it may.
const char *why_rejected(const char *local, XLogSegNo segment) {
    struct stat file = {};
    if (stat(restored_path, &file) != 0 || file.st_size != wal_segment_size)
        return "It does not have the size of a WAL segment.";
    if (planted(Bug::archive_unchecked))
        return nullptr;
    const XLogRecPtr start = segment * static_cast<XLogRecPtr>(wal_segment_size);
    const XLogRecPtr pages = end_of_pages(restored_path, start);
    if (pages == start)
        return "It does not begin with a valid WAL page.";
    if (pages < std::min(end_of_pages(local, start), wal_state().mark.reported.lsn))
        return "It has less WAL than the local segment.";
    const WalPosition replayed = replay_position();
    char replayed_file[MAXPGPATH];
    XLogFilePath(replayed_file, replayed.timeline, segment, wal_segment_size);
    const bool has_replayed = replayed.lsn > start && end_of_pages(replayed_file, start) > start;
    if (has_replayed && start + common_prefix(restored_path, replayed_file) < replayed.lsn)
        return "It differs from local WAL that has been replayed.";
    return nullptr;
}

// Like recovery, this takes the file of the newest timeline that reaches into the segment.
bool restore_segment(XLogSegNo segment, List *history, bool (*can_stream)()) {
    const XLogRecPtr last_byte = (segment + 1) * static_cast<XLogRecPtr>(wal_segment_size) - 1;
    char name[MAXFNAMELEN];
    char local[MAXPGPATH];
    XLogFileName(name, tliOfPointInHistory(last_byte, history), segment, wal_segment_size);
    snprintf(local, sizeof(local), XLOGDIR "/%s", name);
    if (!run_restore_command(name, can_stream) ||
        common_prefix(restored_path, local) == static_cast<uint64>(wal_segment_size))
        return false;
    if (const char *why = why_rejected(local, segment)) {
        ereport(WARNING, (errmsg("pg_ha: not using WAL file \"%s\" from the archive", name), errdetail("%s", why),
                          errhint("Check the archive: a restore from backup cannot pass this file.")));
        return false;
    }
    LWLockAcquire(ControlFileLock, LW_EXCLUSIVE); // or a restartpoint may recycle an old segment to this name
    KeepFileRestoredFromArchive(restored_path, name);
    LWLockRelease(ControlFileLock);
    ereport(LOG, (errmsg("pg_ha: restored log file \"%s\" from archive", name)));
    return true;
}

// The checkpoint record that recovery reads first.
XLogRecPtr first_checkpoint() {
    char label[MAXPGPATH] = "";
    (void)read_start_of(BACKUP_LABEL_FILE, label, sizeof(label) - 1);
    uint32 high = 0;
    uint32 low = 0;
    const char *line = strstr(label, "\nCHECKPOINT LOCATION:");
    // NOLINTNEXTLINE(cert-err34-c): as PostgreSQL reads it
    if (line && sscanf(line, "\nCHECKPOINT LOCATION: %X/%X", &high, &low) == 2)
        return static_cast<XLogRecPtr>(high) << 32 | low;
    bool valid = false;
    ControlFileData *control = get_controlfile(DataDir, &valid);
    const XLogRecPtr checkpoint = control->checkPoint;
    pfree(control);
    return checkpoint;
}

// Before replay begins, recovery reads the checkpoint record and then the record at the redo point, but it always
// requests the redo point. Either record may continue in the next segment.
bool restore_first_records(XLogSegNo of_redo, List *history, bool (*can_stream)()) {
    const XLogSegNo of_checkpoint = first_checkpoint() / static_cast<XLogRecPtr>(wal_segment_size);
    bool restored = false;
    for (const XLogSegNo segment : {of_checkpoint, of_redo, of_checkpoint + 1, of_redo + 1})
        if (archive_is_wanted(can_stream) && restore_segment(segment, history, can_stream))
            restored = true;
    return restored;
}

// Recovery waits for the last of these segments. The record that it reads may begin in an earlier one.
bool restore_next_segment(bool (*can_stream)()) {
    SpinLockAcquire(&WalRcv->mutex);
    const WalPosition requested = {WalRcv->receiveStartTLI, WalRcv->receiveStart};
    SpinLockRelease(&WalRcv->mutex);
    const WalPosition replayed = replay_position();
    if (wal_state().replay_is_blocked(replayed))
        return false;
    const XLogSegNo last = requested.lsn / static_cast<XLogRecPtr>(wal_segment_size);
    const XLogSegNo first = std::min(replayed.lsn / static_cast<XLogRecPtr>(wal_segment_size), last);
    snprintf(restored_path, sizeof(restored_path), XLOGDIR "/xlogtemp.pg_ha.%d", MyProcPid);
    List *history = readTimeLineHistory(findNewestTimeLine(requested.timeline));
    bool restored = false;
    if (XLogRecPtrIsInvalid(replayed.lsn))
        restored = restore_first_records(last, history, can_stream);
    else
        for (XLogSegNo segment = last + 1; !restored && segment > first && archive_is_wanted(can_stream); segment--)
            restored = restore_segment(segment - 1, history, can_stream);
    list_free_deep(history);
    (void)unlink(restored_path);
    return restored;
}

} // namespace

// Each walreceiver tries once, and once more for each promotion.
bool restore_from_archive(bool (*can_stream)()) {
    static bool tried = false;
    while ((!tried || promotion_asks()) && archive_is_wanted(can_stream)) {
        tried = true;
        uint32 answered = pg_atomic_read_u32(&shared->archive_answered);
        const uint32 asked = pg_atomic_read_u32(&shared->archive_asked);
        if (has_restore_command() && restore_next_segment(can_stream)) {
            pg_atomic_write_u32(&shared->restored_by, static_cast<uint32>(MyProcPid));
            return true;
        }
        // The node worker answers too, when it cancels a promotion.
        (void)pg_atomic_compare_exchange_u32(&shared->archive_answered, &answered, asked);
    }
    return false;
}

void cancel_restore() {
    if (restore_pid != 0) {
        end_shell(restore_pid);
        (void)unlink(restored_path);
    }
    restore_pid = 0;
    pg_atomic_write_u64(&shared->restoring_since_ns, 0);
}

} // namespace pg_ha
