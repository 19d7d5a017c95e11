// SPDX-License-Identifier: PostgreSQL
//
// Another primary can be elected as soon as the lease has ended, and it knows nothing of the sessions here.
//
//  1. A holder gets no answer without the lease, not even to a ping. A holder is a session that has taken an advisory
//     lock or used LISTEN, or whose open transaction needs the lease to commit.
//  2. After pg_ha.fence_wait, the manager worker's signal ends the holders, the routed sessions, and the applications
//     unless they have pg_ha.fence_reads = off. Superusers and members of pg_monitor count as applications once they
//     have used a table.
//  3. Any other session ends at the statement after a refused write, or its pool would keep it for as long as the
//     partition lasts. The refusal itself stays an ERROR, because many drivers drop the SQLSTATE of a FATAL.
//
// No session that only reads the status is ever ended. No object here has a destructor.
#include "fenced_session.hpp"

#include "fence.hpp"
#include "shared/guc.hpp"
#include "shared/refusal.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
}

#include <csignal>
#include <utility>

namespace pg_ha {

namespace {

// The other members elect as soon as the lease has ended, and need far less time than this.
constexpr int64 election_over_ms = 2000;

bool write_was_refused = false;
bool is_logging_in = false;
XLogRecPtr last_answered_commit = InvalidXLogRecPtr;
volatile sig_atomic_t is_application = 0;
volatile sig_atomic_t has_locked_or_listened = 0;
volatile sig_atomic_t request_is_spared = 0;
volatile sig_atomic_t was_ended = 0;

const PQcommMethods *unfenced_methods = nullptr;
PQcommMethods fenced_methods;

bool session_is_routed() { return routed_pid_of(*own_session_slot()) != 0; }

// A session that a router has moved here gets its locks back without a statement, but it has a pin.
bool is_holder() {
    return has_locked_or_listened || commit_needs_lease() ||
           (session_is_routed() && own_session_slot()->pin != routing::Pin::none);
}

// Sets the texts of the error that is being reported.
int describe_end() {
    const Snapshot *seen = snapshot_head();
    errmsg("terminating connection: %s", why_fenced(seen));
    detail_role(seen);
    return hint_primary(seen);
}

[[noreturn]] void terminate_without_lease() { ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN), describe_end())); }

// The request may have committed, so neither a cancel request nor the end may turn its answer into an error. A router
// looks the outcome up.
void hold_answer() {
    auto *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    QueryCancelHoldoffCount = QueryCancelHoldoffCount + 1;
    const CommandDest destination = whereToSendOutput;
    if (XactLastCommitEnd != last_answered_commit && !session_is_routed())
        whereToSendOutput = DestNone;
    if (!wait_until(lease_holds, fence_wait_ms(), seen)) {
        pg_atomic_write_u32(&own_session_slot()->leaving_pid, MyProcPid);
        terminate_without_lease();
    }
    whereToSendOutput = destination;
    QueryCancelHoldoffCount = QueryCancelHoldoffCount - 1;
    pfree(seen);
}

// An empty query and a Sync pass no hook. But each answer ends in CommandComplete, EmptyQueryResponse, PortalSuspended
// or ReadyForQuery.
[[gnu::hot]] int put_fenced_message(char type, const char *data, std::size_t size) {
    const bool ends_answer = type == 'C' || type == 'I' || type == 's' || type == 'Z';
    if (ends_answer && !request_is_spared && is_holder() && !RecoveryInProgress() && !lease_holds())
        hold_answer();
    const int result = unfenced_methods->putmessage(type, data, size);
    if (type == 'Z') {
        is_logging_in = false;
        request_is_spared = 0;
        last_answered_commit = XactLastCommitEnd;
    }
    return result;
}

} // namespace

void explain_end_of_session(const ErrorData *message) {
    if (was_ended && message->elevel == FATAL && message->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN)
        describe_end();
}

void watch_session(bool rewinds) {
    is_logging_in = true;
    // A superuser is a member of every role.
    is_application = !rewinds && !is_member_of_role(GetSessionUserId(), ROLE_PG_MONITOR);
    fenced_methods = *PqCommMethods;
    fenced_methods.putmessage = put_fenced_message;
    unfenced_methods = std::exchange(PqCommMethods, &fenced_methods);
}

bool login_is_complete() { return !is_logging_in; }

void note_use_of_tables() { is_application = 1; }

void note_lock_or_listen() { has_locked_or_listened = 1; }

void spare_this_request() { request_is_spared = 1; }

bool must_end_without_lease() {
    if (unfenced_methods == nullptr || request_is_spared)
        return false;
    return is_holder() || session_is_routed() || (is_application && guc_fence_reads != fence_reads_off);
}

// The mark in the slot lets a router move the session even if the lease returns before the backend has told it.
void end_fenced_session() {
    pg_atomic_write_u32(&own_session_slot()->leaving_pid, MyProcPid);
    was_ended = 1;
    ProcDiePending = true;
    InterruptPending = true;
    SetLatch(MyLatch);
}

void refuse_write_without_lease(const char *what) {
    write_was_refused = true; // the error skips the reset
    refuse_without_lease(what, ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    write_was_refused = false;
}

[[gnu::hot]] void end_session_if_refused() {
    if (!write_was_refused || MyBackendType != B_BACKEND)
        return;
    if (lease_holds()) {
        write_was_refused = false;
        return;
    }
    // Where there never was a lease, the refused write has waited pg_ha.fence_wait for the first one.
    if (const int64 gone_ms = shared->fence.lease_gone_ms(); gone_ms < 0 || gone_ms >= election_over_ms)
        terminate_without_lease();
}

} // namespace pg_ha
