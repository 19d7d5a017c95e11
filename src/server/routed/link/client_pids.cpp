// SPDX-License-Identifier: PostgreSQL
#include "client_pids.hpp"

#include "link.hpp"
#include "routed/internals/expression_steps.hpp"

extern "C" {
#include "storage/procsignal.h"
#include "utils/builtins.h"
}

#include <sched.h>

namespace pg_ha {

namespace {

bool query_signals_backends = false;

bool signals_backend(Oid function) { return function == F_PG_CANCEL_BACKEND || function == F_PG_TERMINATE_BACKEND; }

// An idle backend of a pool still has the key of its last client.
bool serves_its_client(const SessionSlot &slot, pid_t pid) {
    if (!slot.is_pooled || slot.is_kept)
        return true;
    const PGPROC *process = BackendPidGetProc(pid);
    return process != nullptr && LocalTransactionIdIsValid(local_transaction_of(process));
}

struct SignalTarget {
    pid_t pid = 0;
    SessionSlot *slot = nullptr; // null: the ID is that of a process
    uint64 cancel_key = 0;
};

// Process IDs from different hosts can be equal. For a direct session, one of this host always has its usual meaning.
// A client chooses its own key, so only the sessions of the caller's login role can make an ID ambiguous.
SignalTarget backend_meant_by(pid_t given) {
    const bool is_local = BackendPidGetProc(given) != nullptr;
    SignalTarget found = {is_local ? given : 0};
    for (SessionSlot &slot : session_slots()) {
        const auto pid = static_cast<pid_t>(routed_pid_of(slot));
        const uint64 key = slot.cancel_key;
        if (pid == 0 || pid == given || static_cast<pid_t>(key >> 32) != given ||
            slot.splitting == routing::Splitting::standby || !serves_its_client(slot, pid))
            continue;
        const bool is_of_caller = slot.login_role == GetAuthenticatedUserId();
        if (is_local ? !(routed.active && is_of_caller) : !(is_of_caller || superuser()))
            continue;
        if (std::exchange(found, {pid, &slot, key}).pid != 0)
            ereport(ERROR,
                    (errcode(ERRCODE_AMBIGUOUS_PARAMETER), errmsg("process ID %d is ambiguous", given),
                     errdetail("A session that pg_ha_router has moved here had the same ID on its first server."),
                     errhint("Connect to this server directly, and use the ID that pg_stat_activity shows.")));
    }
    return found.pid != 0 ? found : SignalTarget{given};
}

// An idle backend ignores SIGINT. But it runs a transaction to catch up with invalidations, and so calls
// report_cancel().
void pass_cancel_to_router(pid_t pid) {
    constexpr int any_backend = -1;
    for (SessionSlot &slot : session_slots()) {
        if (static_cast<pid_t>(routed_pid_of(slot)) != pid || slot.splitting != routing::Splitting::primary ||
            slot.is_pooled)
            continue;
        pg_atomic_write_u32(&slot.cancel_is_pending, 1);
        (void)SendProcSignal(pid, PROCSIG_CATCHUP_INTERRUPT, any_backend);
    }
}

Datum signal_backend(FunctionCallInfo fcinfo, pid_t pid) {
    if (fcinfo->flinfo->fn_oid == F_PG_TERMINATE_BACKEND)
        return DirectFunctionCall2(pg_terminate_backend, Int32GetDatum(pid), PG_GETARG_DATUM(1));
    const Datum is_sent = DirectFunctionCall1(pg_cancel_backend, Int32GetDatum(pid));
    if (DatumGetBool(is_sent))
        pass_cancel_to_router(pid);
    return is_sent;
}

Datum signal_session(PG_FUNCTION_ARGS) {
    const SignalTarget target = backend_meant_by(PG_GETARG_INT32(0));
    if (target.slot == nullptr || !target.slot->is_pooled)
        return signal_backend(fcinfo, target.pid);
    if (!begin_signal_to_client(target.slot, target.cancel_key))
        PG_RETURN_BOOL(false);
    volatile Datum is_sent = 0;
    PG_TRY();
    { is_sent = signal_backend(fcinfo, target.pid); }
    PG_FINALLY();
    { end_signal_to_client(target.slot); }
    PG_END_TRY();
    return is_sent;
}

void redirect_call(ExprState *expression, ExprEvalStep *step, void * /*context*/) {
    if (is_function_call(expression, step) && signals_backend(step->d.func.finfo->fn_oid))
        step->d.func.fn_addr = signal_session;
}

} // namespace

[[gnu::hot]] void note_signal_function(Oid function) {
    if (signals_backend(function))
        query_signals_backends = true;
}

[[gnu::hot]] void redirect_signal_calls(QueryDesc *query) {
    if (std::exchange(query_signals_backends, false))
        visit_expression_steps(query, redirect_call, nullptr);
}

// Another backend may happen to have the client's ID. The two are exchanged, so that no other sender gets it.
std::string_view with_client_pid(std::string_view notification) {
    const auto own = static_cast<uint32>(MyProcPid);
    const auto of_client = static_cast<uint32>(own_session_slot()->cancel_key >> 32);
    std::string_view rest = notification;
    uint32 sender = 0;
    if (own == of_client || !routing::decode(rest, sender) || (sender != own && sender != of_client))
        return notification;
    Buffer changed = new_buffer();
    routing::encode(changed, sender == own ? of_client : own);
    changed.append(rest.data(), rest.size());
    return changed.view();
}

void report_cancel() {
    if (routed.request.splitting != routing::Splitting::primary ||
        pg_atomic_exchange_u32(&own_session_slot()->cancel_is_pending, 0) == 0)
        return;
    send_to_router(routing::Cancelled{});
    pq_flush();
}

// A sender counts its signal and then reads the key. This writes the key and then reads the count, so one of the two
// sees the other.
void change_cancel_key(const routing::PooledClient &client) {
    constexpr int signal_wait_ms = 1000;
    static uint32 signals_seen = 0;
    SessionSlot *slot = own_session_slot();
    std::ranges::fill(std::ranges::copy(client.cancel_tail, slot->cancel_tail).out, std::end(slot->cancel_tail), 0);
    slot->cancel_key = client.cancel_key;
    pg_memory_barrier();
    if (const uint32 begun = pg_atomic_read_u32(&slot->signals_begun); std::exchange(signals_seen, begun) == begun)
        return;
    for (int waited_ms = 0;; waited_ms++) {
        const uint32 ended = pg_atomic_read_u32(&slot->signals_ended);
        pg_read_barrier();
        if (ended == pg_atomic_read_u32(&slot->signals_begun))
            break;
        if (waited_ms == signal_wait_ms)
            ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                            errmsg("a cancel request for the previous client of this backend has not finished")));
        pg_usleep(1000);
    }
    sched_yield(); // the kernel delivers pending signals before any system call returns
    CHECK_FOR_INTERRUPTS();
}

bool begin_signal_to_client(SessionSlot *slot, uint64 cancel_key) {
    pg_atomic_fetch_add_u32(&slot->signals_begun, 1);
    if (slot->cancel_key == cancel_key)
        return true;
    end_signal_to_client(slot);
    return false;
}

void end_signal_to_client(SessionSlot *slot) { pg_atomic_fetch_add_u32(&slot->signals_ended, 1); }

} // namespace pg_ha
