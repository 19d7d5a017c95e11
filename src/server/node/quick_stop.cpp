// SPDX-License-Identifier: PostgreSQL
//
// A shutdown checkpoint takes as long as the dirty buffers need, and its record is the last of the WAL. The standbys
// would either wait for it, or leave this server diverged. So the WAL ends here instead, and the rest follows
// PostgreSQL's order: each walsender exits once its receiver has everything, and the archiver finishes its file.
//
// Must never drop a commit that an ordinary shutdown keeps, such as one with synchronous_commit = off.
#include "quick_stop.hpp"

#include "archiver.hpp"
#include "core/clean_stop.hpp"
#include "shared/backend.hpp"
#include "shared/wake_sources.hpp"
#include "shared/wal_files.hpp"

extern "C" {
#include "access/xlog.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/lwlock.h"
#include "storage/pmsignal.h"
#include "storage/proc.h"
#include "storage/procarray.h"
}

#include <csignal>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr uint64 receivers_timeout_ns = std::chrono::nanoseconds(clean_stop_timeout).count(); // without progress
constexpr uint64 archiver_timeout_ns = UINT64CONST(5000000000);
constexpr long stop_poll_us = 5000;

// Keeps WALWriteLock, so that no process can write more WAL, or a page that depends on it. No commit is acknowledged
// any more, so later records may be lost. Returns the end of the last record that counts.
XLogRecPtr end_wal() {
    for (;;) {
        const XLogRecPtr end = end_of_last_record();
        XLogFlush(end);
        LWLockAcquire(WALWriteLock, LW_EXCLUSIVE);
        if (GetFlushRecPtr(nullptr) == GetXLogWriteRecPtr())
            return end;
        LWLockRelease(WALWriteLock);
    }
}

// A physical walsender exits by the signal that the postmaster sends after the shutdown checkpoint. A logical one would
// first flush WAL, and so wait for the lock: it stays, and its subscriber's confirmation is enough.
bool has_finished(WalSnd *sender, XLogRecPtr end) {
    SpinLockAcquire(&sender->mutex);
    const pid_t pid = sender->pid;
    const bool streams = sender->state == WALSNDSTATE_STREAMING || sender->state == WALSNDSTATE_CATCHUP;
    const XLogRecPtr received = Max(sender->write, sender->flush);
    SpinLockRelease(&sender->mutex);
    const PGPROC *process = pid != 0 && streams ? BackendPidGetProc(pid) : nullptr;
    if (process == nullptr)
        return true;
    if (OidIsValid(process->databaseId))
        return received >= end;
    kill(pid, SIGUSR2);
    return false;
}

bool all_have_finished(XLogRecPtr end) {
    bool finished = true;
    for (int i = 0; i < max_wal_senders; i++)
        finished = has_finished(&WalSndCtl->walsnds[i], end) && finished;
    return finished;
}

// Grows when any receiver makes progress.
uint64 sum_of_received() {
    uint64 sum = 0;
    for (int i = 0; i < max_wal_senders; i++) {
        WalSnd *sender = &WalSndCtl->walsnds[i];
        SpinLockAcquire(&sender->mutex);
        sum += Max(sender->write, sender->flush);
        SpinLockRelease(&sender->mutex);
    }
    return sum;
}

bool server_still_runs() { return !quit_requested() && PostmasterIsAlive(); }

} // namespace

void stop_without_checkpoint() {
    ereport(LOG, (errmsg("pg_ha: skipping the shutdown checkpoint, so that another server can take over at once"),
                  errdetail("The next start replays the WAL since the last checkpoint.")));
    XLogRecPtr end = InvalidXLogRecPtr;
    guarded([&end] { end = end_wal(); });
    const uint64 archiver_deadline = boot_now_ns() + archiver_timeout_ns;
    uint64 progress_at = boot_now_ns();
    uint64 received = 0;
    while (server_still_runs()) {
        const uint64 now = boot_now_ns();
        if (const uint64 sum = sum_of_received(); sum != std::exchange(received, sum))
            progress_at = now;
        const bool receivers_done = all_have_finished(end) || now - progress_at >= receivers_timeout_ns;
        if ((archiver_is_done() || now >= archiver_deadline) && receivers_done)
            break;
        pg_usleep(stop_poll_us);
    }
    switch_to_immediate_shutdown();
    while (server_still_runs())
        pg_usleep(stop_poll_us);
    _exit(2); // as every process does in an immediate shutdown; proc_exit() would release the lock
}

} // namespace pg_ha
