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
// The manager worker looks at the clock and signals who waits; the session's own handler of that signal, which
// PostgreSQL's client backends do not use, closes the socket.  Must never: touch a session that does not wait for
// standbys.
#include "waiting_commits.hpp"

#include "shared/compat.hpp"
#include "shared/refusal.hpp"
#include "shared/shmem.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "access/xlog.h"
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/auth.h"
#include "miscadmin.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "storage/proc.h"
#include "utils/wait_event.h"
}

#include <cerrno>
#include <csignal>
#include <sys/socket.h>

namespace pg_ha {

namespace {

constexpr long look_again_ms = 100;
constexpr long stop_poll_ms = 5;
constexpr uint64 stop_timeout_ns = UINT64CONST(3000000000);

// Runs at any moment in a session; calls nothing but what a signal handler may.
void close_connection(SIGNAL_ARGS) {
    int saved = errno;
    bool waits = MyProc && const_cast<volatile PGPROC *>(MyProc)->syncRepState == SYNC_REP_WAITING;
    if (waits && !lease_holds() && fence_wait_left_ms() == 0)
        shutdown(MyProcPort->sock, SHUT_RDWR);
    errno = saved;
}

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
    if (RecoveryInProgress() || pg_atomic_read_u32(&shared->armed) == 0 || !postmaster_stops())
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

void waiting_commits_at_login(int status) {
    if (status == STATUS_OK && !am_walsender)
        pqsignal(SIGUSR2, close_connection);
}

// Whose handler finds that it does not wait any more does nothing.
long end_waiting_commits() {
    if (RecoveryInProgress() || pg_atomic_read_u32(&shared->armed) == 0)
        return idle_ms; // woken when that changes
    if (uint64 until = pg_atomic_read_u64(&shared->lease_until_ns), now = boot_now_ns(); now < until)
        return static_cast<long>((until - now) / 1000000) + 1;
    for (uint32 i = 0; i < ProcGlobal->allProcCount; i++) {
        const volatile PGPROC *process = &ProcGlobal->allProcs[i];
        if (process->syncRepState == SYNC_REP_WAITING && process->pid != 0 && is_client_backend(process))
            kill(process->pid, SIGUSR2);
    }
    return look_again_ms;
}

} // namespace pg_ha
