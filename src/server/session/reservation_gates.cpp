// SPDX-License-Identifier: PostgreSQL
//
// A transaction marks its slot and then reads the reservations; a departing session reserves and then reads the slots.
// So one of the two always sees the other. Table locks need no mark: a session reserves them before it releases them,
// and a transaction reads the reservations after it has got its own.
#include "reservation_gates.hpp"

#include "core/planted.hpp"
#include "fence.hpp"
#include "shared/compat.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/own_locks.hpp"
#include "shared/sessions.hpp"
#include "statements.hpp"

extern "C" {
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/syscache.h"
}

#include <csignal>

namespace pg_ha {

namespace {

// The gate of the functions that show locks. No reservation has this bit.
constexpr Reserved lock_observers = 128;

Reserved passed_gates = 0;
bool has_run_notify = false; // in this transaction

// PostgreSQL has no hook for a notification from C, such as that of the extension tcn.
bool has_used_c_function = false;

// The session, or its open transaction, has requested an advisory lock during recovery, when no gate applies.
bool session_has_skipped_gate = false;
bool transaction_has_skipped_gate = false;

void publish_gates(Reserved gates) {
    SessionSlot *slot = own_session_slot();
    slot->database = MyDatabaseId;
    slot->gated_pid = MyProcPid;
    passed_gates = gates;
    pg_write_barrier();
    pg_atomic_write_u32(&slot->passed_gates, gates);
    pg_memory_barrier();
}

bool gates_apply() { return fence_applies() && !proc_exit_inprogress && !planted(Bug::reservations_ignored); }

bool tables_are_reserved() {
    return is_reserved(MyDatabaseId, reserved_tables) && OidIsValid(MyDatabaseId) && gates_apply() &&
           !RecoveryInProgress();
}

void pass_gate(Reserved gate) {
    if ((passed_gates & gate) != 0 || !gates_apply())
        return;
    if (RecoveryInProgress()) {
        if (gate == reserved_locks)
            session_has_skipped_gate = transaction_has_skipped_gate = true;
        return;
    }
    const Reserved before = passed_gates;
    const Oid database = gate == lock_observers ? InvalidOid : MyDatabaseId;
    const Reserved what = gate == lock_observers ? reserved_locks | reserved_tables : gate;
    for (publish_gates(before | gate); is_reserved(database, what); publish_gates(before | gate)) {
        publish_gates(before);
        check_table_locks();
        wait_for_reservations(database, what);
    }
}

bool shows_locks(Oid function) {
    return function == F_PG_LOCK_STATUS || function == F_PG_BLOCKING_PIDS ||
           function == F_PG_ISOLATION_TEST_SESSION_IS_BLOCKED;
}

// GetCommandLogLevel() would never return for a statement that executes itself.
bool may_lock_tables(Node *statement) {
    return IsA(statement, LockStmt) || IsA(statement, CopyStmt) || IsA(statement, VacuumStmt) ||
           IsA(statement, ReindexStmt) || IsA(statement, ExecuteStmt) || IsA(statement, ExplainStmt) ||
           GetCommandLogLevel(statement) != LOGSTMT_ALL;
}

bool holds_advisory_locks() {
    bool found = false;
    for_each_own_lock(
        [&found](const PROCLOCK *held) { found = found || held->tag.myLock->tag.locktag_type == LOCKTAG_ADVISORY; });
    return found;
}

// A lock from the time as a standby may be a reserved one. Its session must not release it, or act as its holder, on
// the primary: the returning session could not notice that.
void check_locks_from_standby() {
    if (!session_has_skipped_gate || RecoveryInProgress() || proc_exit_inprogress)
        return;
    session_has_skipped_gate = false;
    if (transaction_has_skipped_gate)
        publish_gates(passed_gates | reserved_locks);
    if (is_reserved(MyDatabaseId, reserved_locks) && (transaction_has_skipped_gate || holds_advisory_locks()))
        ereport(FATAL,
                (errcode(ERRCODE_CONNECTION_FAILURE),
                 errmsg("terminating connection because it has used advisory locks while this server was a standby"),
                 errdetail("Sessions of the previous primary may hold the same locks."),
                 errhint("Reconnect. Take advisory locks only on the primary.")));
}

} // namespace

// The transaction cannot wait instead, because the returning session needs the lock.
[[gnu::hot]] void check_table_locks() {
    if (!tables_are_reserved())
        return;
    end_overdue_reservations();
    Oid taken = InvalidOid;
    for_each_own_table_lock([&taken](Oid table, LOCKMASK modes) {
        if (is_table_reserved(table, modes))
            taken = table;
    });
    if (OidIsValid(taken))
        ereport(guc_on_lost_transaction == lost_transaction_disconnect ? FATAL : ERROR,
                (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
                 errmsg("could not keep a lock on the relation with OID %u", taken),
                 errdetail("A transaction that holds a conflicting lock is moving in a switchover."),
                 errhint("Retry the transaction.")));
}

void note_c_function(Oid function) {
    if (has_used_c_function || function < FirstNormalObjectId || !IsTransactionState())
        return;
    HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
    if (!HeapTupleIsValid(row))
        return;
    const auto *form = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    has_used_c_function = form->prolang == ClanguageId && form->provolatile == PROVOLATILE_VOLATILE;
    ReleaseSysCache(row);
}

// PostgreSQL calls this at least once in each transaction that runs the function.
[[gnu::hot]] void gate_function(Oid function) {
    check_locks_from_standby();
    if (function == F_PG_NOTIFY)
        has_run_notify = true;
    else if (takes_advisory_lock(function))
        pass_gate(reserved_locks);
    else if (shows_locks(function) && !IsParallelWorker())
        pass_gate(lock_observers);
}

[[gnu::hot]] void gate_utility(UtilityCall &call) {
    check_locks_from_standby();
    has_run_notify = has_run_notify || IsA(call.planned->utilityStmt, NotifyStmt);
    const bool is_of_block = IsA(call.planned->utilityStmt, TransactionStmt);
    if (tables_are_reserved() && MyBackendType == B_BACKEND && may_lock_tables(call.planned->utilityStmt)) {
        check_table_locks();
        wait_for_reservations(MyDatabaseId, reserved_tables);
    }
    call.proceed();
    if (!is_of_block)
        check_table_locks();
}

// At XACT_EVENT_COMMIT, listeners can already read the transaction's notifications.
[[gnu::hot]] void gate_transaction(XactEvent event) {
    if (event == XACT_EVENT_PRE_COMMIT) {
        check_locks_from_standby();
        start_reclaim_timeout();
        check_table_locks();
        if (has_run_notify || (has_used_c_function && TransactionIdIsValid(GetTopTransactionIdIfAny())))
            pass_gate(reserved_notifications);
    } else if (event == XACT_EVENT_PRE_PREPARE) {
        check_table_locks();
    } else if (event != XACT_EVENT_PARALLEL_PRE_COMMIT) {
        has_run_notify = transaction_has_skipped_gate = false;
        if (passed_gates != 0)
            publish_gates(0);
    }
}

// The caller of ha_switchover() is not terminated, so its advisory locks make the caller of this function time out.
bool clear_gates(Reserved what) {
    publish_gates(0); // the caller's own transaction runs nothing more
    bool is_clear = true;
    for (SessionSlot &slot : session_slots()) {
        const uint32 passed = pg_atomic_read_u32(&slot.passed_gates);
        pg_read_barrier();
        const bool is_of_drain = slot.gated_pid == session_table->draining_pid;
        const bool observes =
            (passed & lock_observers) != 0 && (what & (reserved_locks | reserved_tables)) != 0 && !is_of_drain;
        const uint32 gates = slot.database == MyDatabaseId ? passed & what : 0;
        if (gates == 0 && !observes)
            continue;
        is_clear = false;
        if (((gates & reserved_locks) != 0 || observes) && !is_of_drain && !ask_to_leave(&slot))
            kill(slot.gated_pid, SIGTERM);
    }
    return is_clear;
}

} // namespace pg_ha
