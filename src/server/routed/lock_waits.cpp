// SPDX-License-Identifier: PostgreSQL
#include "lock_waits.hpp"

extern "C" {
#include "access/xact.h"
#include "executor/executor.h"
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "utils/fmgroids.h"
}

#include <utility>

namespace pg_ha {

namespace {

// A cursor or a PL/pgSQL expression can make a prepared call in any later request of its transaction.
bool transaction_has_lock_call = false;
uint64 request_with_lock_report = 0;

bool can_wait_for_session_lock(Oid function) {
    return function == F_PG_ADVISORY_LOCK_INT8 || function == F_PG_ADVISORY_LOCK_INT4_INT4 ||
           function == F_PG_ADVISORY_LOCK_SHARED_INT8 || function == F_PG_ADVISORY_LOCK_SHARED_INT4_INT4;
}

void report_lock_wait() {
    if (request_with_lock_report == routed.ready_count)
        return;
    request_with_lock_report = routed.ready_count;
    send_to_router(routing::WaitsForSessionLock{});
    pq_flush();
}

} // namespace

[[gnu::hot]] void report_possible_lock_wait() {
    if (transaction_has_lock_call)
        report_lock_wait();
}

[[gnu::hot]] void forget_lock_calls(XactEvent event) {
    if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
        transaction_has_lock_call = false;
}

void note_function_that_may_wait(Oid function) {
    if (!routed.has(routing::reports_lock_waits) || !routed.is_pooled() || !can_wait_for_session_lock(function))
        return;
    transaction_has_lock_call = true;
    report_lock_wait();
}

} // namespace pg_ha
