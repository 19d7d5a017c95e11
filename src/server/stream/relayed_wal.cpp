// SPDX-License-Identifier: PostgreSQL
//
// The position that this member reports grows only when recovery has replayed the relayed WAL, and so has verified
// its checksums. No object here has a destructor.
#include "relayed_wal.hpp"

#include "shared/compat.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "miscadmin.h"
#include "replication/walreceiver.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr uint64 next_chunk_timeout_ns = UINT64CONST(200000000);
constexpr long next_chunk_poll_ms = 10;

// It must continue intact WAL of the timeline that is being replayed, and lie within one segment.
bool continues_local_wal(const RelayMailbox &chunk) {
    const WalState wal = wal_state();
    const WalPosition replayed = replay_position();
    const auto segment_size = static_cast<XLogRecPtr>(wal_segment_size);
    return !wal.is_damaged(replayed) && !XLogRecPtrIsInvalid(replayed.lsn) &&
           chunk.from.timeline == replayed.timeline && chunk.from.timeline == wal.mark.reported.timeline &&
           chunk.from <= std::max(wal.mark.reported, wal.relayed_to) &&
           chunk.from.lsn % segment_size + chunk.size <= segment_size;
}

void write_chunk(const RelayMailbox &chunk) {
    const auto segment_size = static_cast<XLogRecPtr>(wal_segment_size);
    const XLogSegNo segment = chunk.from.lsn / segment_size;
    const XLogRecPtr end = chunk.from.lsn + chunk.size;
    char name[MAXFNAMELEN];
    XLogFileName(name, chunk.from.timeline, segment, wal_segment_size);
    // The donor's copy may be damaged, so it must not replace WAL that this member has reported.
    const XLogRecPtr begin = std::clamp(wal_state().mark.reported.lsn, chunk.from.lsn, end);
    const int fd = XLogFileInit(segment, chunk.from.timeline);
    errno = ENOSPC; // a short write sets none
    if (pwrite(fd, chunk.bytes + (begin - chunk.from.lsn), end - begin, static_cast<off_t>(begin % segment_size)) !=
        static_cast<ssize_t>(end - begin))
        ereport(ERROR, (errcode_for_file_access(), errmsg("pg_ha: could not write to WAL segment %s: %m", name)));
    issue_xlog_fsync(fd, segment, chunk.from.timeline);
    close(fd);

    // As for a streamed segment.
    if (end % segment_size == 0 && XLogArchiveMode == ARCHIVE_MODE_ALWAYS)
        XLogArchiveNotify(name);
    else if (end % segment_size == 0)
        XLogArchiveForceDone(name);

    change_wal_state([&chunk, end](WalState &state) { state.relayed_to = {chunk.from.timeline, end}; });
}

bool take_chunk_within(uint64 timeout_ns) {
    const uint64 deadline = boot_now_ns() + timeout_ns;
    while (!shared->relay.change(RelayMailbox::full, RelayMailbox::taken)) {
        if (boot_now_ns() >= deadline)
            return false;
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, next_chunk_poll_ms,
                        PG_WAIT_EXTENSION);
        ResetLatch(MyLatch);
        ProcessWalRcvInterrupts();
    }
    return true;
}

} // namespace

bool append_relayed_wal() {
    RelayMailbox &mailbox = shared->relay;
    bool appended = false;
    bool last = false;
    while (!last && take_chunk_within(appended ? next_chunk_timeout_ns : 0)) {
        if (!continues_local_wal(mailbox)) {
            release_relay_mailbox();
            break;
        }
        write_chunk(mailbox);
        appended = true;
        last = mailbox.last;
        mailbox.change(RelayMailbox::taken, RelayMailbox::written);
        wake_latch(shared->node_latch);
    }
    if (appended)
        pg_atomic_write_u32(&shared->restored_by, static_cast<uint32>(MyProcPid));
    return appended;
}

void release_relay_mailbox() { shared->relay.change(RelayMailbox::taken, RelayMailbox::empty); }

} // namespace pg_ha
