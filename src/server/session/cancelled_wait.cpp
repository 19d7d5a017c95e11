// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL lets somebody cancel the wait for the standbys, with Ctrl-C, a time limit or pg_terminate_backend().  Then
// everybody sees the transaction, although nobody else has it: who reads it is told what the next primary may lack.
//
// So here the connection ends, and not the wait.  The client does not know the outcome, which is the truth, and the
// transaction stays unseen until the standbys have it.  A server that stops ends its sessions as ever.
//
// PostgreSQL looks at the flags of its own handlers as soon as it waits, and not before.  So whoever comes once the fence has
// looked at the transaction for the first time, while it still could be rolled back, is treated the same.
#include "cancelled_wait.hpp"
#include "core/planted.hpp"

#include "fenced_session.hpp"
#include "shared/drain.hpp"
#include "shared/refusal.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "postgres.h"
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/auth.h"
#include "miscadmin.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
}

#include <cerrno>
#include <csignal>
#include <sys/socket.h>

namespace pg_ha {

namespace {

volatile sig_atomic_t wait_is_guarded = 0;
volatile sig_atomic_t let_go = 0;

// Calls nothing but what a signal handler may.
bool let_client_go() {
    if (!wait_is_guarded)
        return false;
    int saved = errno;
    shutdown(MyProcPort->sock, SHUT_RDWR);
    errno = saved;
    let_go = 1;
    return true;
}

// Templates, as versions of PostgreSQL differ in what a handler is given.
template <class... Given> void cancel(Given... given) {
    if (!let_client_go())
        StatementCancelHandler(given...);
}

template <class... Given> void terminate(Given... given) {
    // A session that is asked to leave during its commit does so afterwards. Any further signal counts as usual.
    static volatile sig_atomic_t was_asked = 0;
    if (is_asked_to_leave() && !was_asked) {
        was_asked = 1;
        if (wait_is_guarded)
            return;
    }
    if (postmaster_stops() || (was_asked && !wait_is_guarded) ? !defer_termination() : !let_client_go())
        die(given...);
}

// The manager worker sends this signal while the lease is gone (manager/waiting_commits.cpp).
void after_end_of_lease(SIGNAL_ARGS) {
    int saved = errno;
    if (!proc_exit_inprogress && !lease_holds() && shared->fence.lease_gone_ms() >= fence_wait_ms()) {
        if (const_cast<volatile PGPROC *>(MyProc)->syncRepState == SYNC_REP_WAITING)
            shutdown(MyProcPort->sock, SHUT_RDWR);
        else if (must_end_without_lease() && !let_client_go())
            end_fenced_session();
    }
    errno = saved;
}

} // namespace

// Before libraries of the session, such as PostGIS, put handlers of their own in front.
void cancelled_wait_at_login(int status) {
    if (status != STATUS_OK || am_walsender)
        return;
    pqsignal(SIGINT, cancel);
    pqsignal(SIGTERM, terminate);
    pqsignal(SIGUSR2, after_end_of_lease);
}

void guard_wait() {
    if (MyBackendType != B_BACKEND || planted(Bug::last_check_off))
        return; // nobody is told anything
    wait_is_guarded = 1;
    CHECK_FOR_INTERRUPTS(); // who came earlier still has it rolled back
}

bool client_was_let_go() { return let_go != 0; }

bool end_wait_guard() {
    wait_is_guarded = 0;
    bool gone = let_go != 0;
    let_go = 0;
    return gone;
}

} // namespace pg_ha
