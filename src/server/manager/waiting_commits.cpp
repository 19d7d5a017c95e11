// SPDX-License-Identifier: PostgreSQL
//
// A primary that is cut off has commits under way that wait for its standbys, and PostgreSQL would have them wait until
// the network is back, although another server leads by then.  So pg_ha.fence_wait after the end of the lease their
// clients are told what is true: nothing.  The connection is closed, the outcome is unknown, and the client goes on
// elsewhere.
//
// Only the connection ends, not the wait: the transaction keeps its locks and nobody sees its rows, which the next
// primary may lack.  If the lease returns in the same term the standbys confirm the commit after all, and the backend
// finds its client gone; otherwise it ends when this server becomes a standby.  Who has no client, such as
// autovacuum and the apply workers of subscriptions, waits on as ever.
//
// The manager worker looks at the clock and signals every client backend.  The session's own handler of that signal
// (session/cancelled_wait.cpp), which PostgreSQL's client backends do not use, closes the socket, or ends a session that
// does not wait (session/fenced_session.cpp).  Must never: send it to a walsender or another process that does use it.
#include "waiting_commits.hpp"

#include "shared/compat.hpp"
#include "shared/refusal.hpp"
#include "shared/shmem.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "replication/syncrep.h"
#include "storage/proc.h"
#include "utils/wait_event.h"
}

#include <csignal>

namespace pg_ha {

namespace {

constexpr long look_again_ms = 100;
constexpr long stop_poll_ms = 5;
constexpr uint64 stop_timeout_ns = UINT64CONST(3000000000);

// After a stall of this host, the node worker needs a moment to renew a lease that has long been gone.
constexpr int renewal_ms = 400;

// Nothing wakes this worker when the server gives up a long lease.
constexpr long longest_sleep_ms = 2000;

// When this worker first found the lease gone (BOOTTIME); 0: it holds.
uint64 lease_missed_at = 0;

struct Writers {
    bool any;        // a process has a transaction ID, so it may still come to wait
    int waiting_pid; // a process that waits for standbys, or 0
};

Writers find_writers() {
    Writers found = {false, 0};
    for (uint32 i = 0; i < ProcGlobal->allProcCount; i++) {
        const volatile PGPROC *process = &ProcGlobal->allProcs[i];
        const int pid = process->pid;
        if (pid != 0 && process->syncRepState == SYNC_REP_WAITING)
            found.waiting_pid = pid;
        found.any = found.any || found.waiting_pid != 0 || (pid != 0 && TransactionIdIsValid(process->xid));
    }
    return found;
}

} // namespace

// A background worker with its own SIGTERM handler, such as pg_cron's, keeps waiting, and no standby can reconnect to a
// server that stops.  Releasing the wait would let the worker treat its commit as successful, so the process has to die.
void finish_stop_despite_waiting_commits() {
    if (RecoveryInProgress() || !shared->fence.is_armed() || !postmaster_stops())
        return;
    const uint64 deadline = boot_now_ns() + stop_timeout_ns;
    for (;;) {
        const bool may_commit = shared->node_latch && lease_holds(); // the node worker ends the lease when it exits
        const Writers writers = find_writers();
        if (!may_commit && !writers.any)
            return;
        if (writers.waiting_pid != 0 && boot_now_ns() >= deadline) {
            ereport(LOG, (errmsg("pg_ha: switching to an immediate shutdown: process %d still waits for standbys", writers.waiting_pid),
                          errdetail("Its commit is not confirmed, and the next primary may lack it.")));
            switch_to_immediate_shutdown();
            return;
        }
        (void)WaitLatch(MyLatch, WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, stop_poll_ms, PG_WAIT_EXTENSION);
        CHECK_FOR_INTERRUPTS(); // another process may wait for this one at a barrier
    }
}

// Walsenders and autovacuum workers come from other lists than freeProcs.
long end_waiting_commits() {
    if (RecoveryInProgress() || !shared->fence.is_armed())
        return idle_ms; // woken when that changes
    const uint64 now = boot_now_ns();
    if (uint64 until = shared->fence.lease_until_ns(); now < until) {
        lease_missed_at = 0;
        return Min(static_cast<long>((until - now) / 1000000) + 1, longest_sleep_ms);
    }
    if (lease_missed_at == 0)
        lease_missed_at = now;
    const bool may_be_renewed = now - lease_missed_at < Min(fence_wait_ms(), renewal_ms) * UINT64CONST(1000000);
    for (uint32 i = 0; i < ProcGlobal->allProcCount; i++) {
        const volatile PGPROC *process = &ProcGlobal->allProcs[i];
        const int pid = process->procLatch.owner_pid; // before PostgreSQL 17, `pid` outlasts its process
        if (pid != 0 && process->procgloballist == &ProcGlobal->freeProcs && (!may_be_renewed || process->syncRepState == SYNC_REP_WAITING))
            kill(pid, SIGUSR2);
    }
    return look_again_ms;
}

} // namespace pg_ha
