// SPDX-License-Identifier: PostgreSQL
//
// The first look at a statement, before it does anything.  The fence at the transaction's end
// (fence.cpp) is what keeps the promise; this file is for people and for the WAL: a fenced primary
// says so at once instead of after an hour of COPY, and does not fill its WAL with what can only be
// thrown away.
//
//  - Statements that write (executor and utility): 25006 after pg_ha.fence_wait without a lease.
//  - Functions whose effect shows before or without a commit record (sequences, notifications, logical
//    messages): the same, and the end of their transaction is looked at although it takes no xid.
//  - Statements that read tables, sequences or large objects, unless pg_ha.fence_reads is off: the same, before and at
//    the end.  So are LISTEN and LOCK TABLE, whatever that setting says.
//  - After a promotion, any statement of an ordinary session that reads or writes tables waits, pg_ha.fence_wait
//    at most, until the sync set has what it would see (CommitFence::is_settled()); then it is refused with HA006.
//  - ALTER SYSTEM may not touch synchronous_standby_names: sync_rule.cpp would keep the value out, but
//    only with a line in the log.
//  - pg_promote() is refused on a standby: promotion_guard.cpp would ignore the request, but the caller would wait.
//
// Reads of system catalogs are never refused: planning has read them already, and people who look for
// the reason need them.  In recovery PostgreSQL itself refuses writes; here they are refused a moment before,
// because it cannot say which server takes them, or for whom this one waits.
#include "statements.hpp"

#include "admission.hpp"
#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "shared/drain.hpp"
#include "shared/errcodes.hpp"
#include "fence.hpp"
#include "fenced_session.hpp"
#include "sequence_copies.hpp"
#include "shared/guc.hpp"
#include "shared/manual_promotion.hpp"
#include "shared/refusal.hpp"
#include "shared/shmem.hpp"
#include "wal_notes.hpp"

extern "C" {
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "catalog/pg_language.h"
#include "catalog/pg_largeobject_d.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
}

namespace pg_ha {

namespace {

bool applies() {
    return fence_applies() && !IsParallelWorker() && !RecoveryInProgress();
}

bool is_standby() {
    return fence_applies() && RecoveryInProgress();
}

void refuse_on_standby(const Node *statement) {
    const Snapshot *seen = snapshot_head();
    ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
                    errmsg("cannot execute %s in a read-only transaction", // as PostgreSQL says it
                           CreateCommandName(const_cast<Node *>(statement))),
                    detail_role(seen), hint_primary(seen)));
}

// ---- after a promotion -----------------------------------------------------------------------------------

bool is_settled() { return shared->fence.is_settled(); }

void wait_until_settled(const Node *statement) {
    if (is_settled() || MyBackendType != B_BACKEND)
        return;
    Snapshot *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    if (!wait_until(is_settled, fence_wait_ms(), seen))
        ereport(ERROR, (errcode(errcode_not_settled),
                        errmsg("cannot execute %s: the standbys have not yet confirmed the data that this server would return",
                               CreateCommandName(const_cast<Node *>(statement))),
                        detail_role(seen), hint_primary(seen)));
    pfree(seen);
}

// ---- writes and reads ------------------------------------------------------------------------------------

void require_lease(const Node *statement) {
    if (lease_holds())
        return;
    char *what = psprintf("execute %s", CreateCommandName(const_cast<Node *>(statement)));
    refuse_write_without_lease(what);
    pfree(what);
}

void before_write(const Node *statement) {
    expect_sequence_values(); // for identity columns, and triggers in C
    require_lease(statement);
    wait_until_settled(statement);
    note_use_of_tables();
    fence_this_transaction(); // NOTIFY takes its xid only after the first look at the transaction's end
}

bool reads_tables(const PlannedStmt *planned) {
    ListCell *cell;
    foreach (cell, planned->rtable) {
        const auto *entry = static_cast<const RangeTblEntry *>(lfirst(cell));
        if (entry->rtekind == RTE_RELATION && entry->relkind != RELKIND_VIEW &&
            (entry->relid >= FirstNormalObjectId || entry->relid == LargeObjectRelationId))
            return true;
    }
    return false;
}

// Looked at again when the transaction ends: a read was current only if the lease held until then.
// A login event trigger may read, or no operator could log in.
[[gnu::hot]] void fence_read() {
    if (guc_fence_reads == fence_reads_off || !login_is_complete())
        return;
    if (!lease_holds()) {
        Snapshot *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
        if (!wait_until(lease_holds, fence_wait_ms(), seen)) {
            pg_atomic_fetch_add_u64(&shared->refused_commits, 1);
            ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errmsg("cannot read data: %s", why_fenced(seen)), detail_role(seen),
                            errhint("SELECT * FROM ha_cluster shows why. To rescue this server's rows, which may be outdated, set "
                                    "pg_ha.fence_reads to off.")));
        }
    }
    note_use_of_tables();
    fence_this_read();
}

void before_read(const Node *statement) {
    wait_until_settled(statement);
    fence_read();
}

// ---- functions -------------------------------------------------------------------------------------------

bool shows_without_commit(Oid function) {
    switch (function) {
    case F_NEXTVAL:
    case F_SETVAL_REGCLASS_INT8:
    case F_SETVAL_REGCLASS_INT8_BOOL:
    case F_PG_NOTIFY:
    case F_EMIT_MESSAGE_TEXT:
    case F_EMIT_MESSAGE_BYTEA:
    // A backup would end on WAL that no later primary has.
    case F_PG_BACKUP_START:
    case F_PG_BACKUP_STOP:
        return true;
    // By these some applications elect who of them works.  The next primary knows nothing of the locks here.
    default:
        return takes_advisory_lock(function);
    }
}

bool reads_without_executor(Oid function) {
#if PG_VERSION_NUM >= 180000
    if (function == F_PG_GET_SEQUENCE_DATA)
        return true;
#endif
    return function == F_LO_OPEN || function == F_LO_GET_OID || function == F_LO_GET_OID_INT8_INT4 || function == F_LO_EXPORT ||
           function == F_PG_SEQUENCE_LAST_VALUE;
}

// True for pg_promote(), and for a function that CREATE FUNCTION ... LANGUAGE internal has bound to the same code.
bool promotes(Oid function) {
    if (function < FirstNormalObjectId)
        return function == F_PG_PROMOTE;
    HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
    if (!HeapTupleIsValid(row))
        return false;
    bool same_code = false;
    if (reinterpret_cast<Form_pg_proc>(GETSTRUCT(row))->prolang == INTERNALlanguageId) {
        bool is_null = false;
        const Datum symbol = SysCacheGetAttr(PROCOID, row, Anum_pg_proc_prosrc, &is_null);
        same_code = !is_null && strcmp(TextDatumGetCString(symbol), "pg_promote") == 0;
    }
    ReleaseSysCache(row);
    return same_code;
}

void refuse_promotion() {
    ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                    errmsg("cannot execute pg_promote() on a member of a pg_ha cluster"),
                    errdetail("A member becomes the primary only through pg_ha."),
                    errhint("%s", manual_promotion_hint)));
}

// ---- utility statements -----------------------------------------------------------------------------------

// Emptying synchronous_standby_names would acknowledge every waiting commit at once.
void keep_sync_setting(const AlterSystemStmt *statement) {
    const VariableSetStmt *change = statement->setstmt;
    bool all = change->kind == VAR_RESET_ALL;
    if (!all && pg_strcasecmp(change->name, "synchronous_standby_names") != 0)
        return;
    ereport(ERROR,
            (errcode(ERRCODE_CANT_CHANGE_RUNTIME_PARAM),
             errmsg("synchronous_standby_names is managed by pg_ha and cannot be changed by ALTER SYSTEM"),
             all ? errhint("Reset the settings that you want to reset one by one.")
                 : errhint("pg_ha.synchronous chooses between synchronous and asynchronous commits; pg_ha keeps the "
                           "list of standbys.")));
}

[[gnu::hot]] bool writes(const Node *statement) {
    switch (nodeTag(statement)) {
    case T_AlterSystemStmt: // a file of this server
    case T_ExecuteStmt:     // what they run is looked at when it runs
    case T_ExplainStmt:
    case T_PrepareStmt:
        return false;
    case T_NotifyStmt:
    case T_ReindexStmt:
    case T_VacuumStmt:
        return true;
    default: // everything that log_statement = 'mod' would log: DDL, COPY FROM, TRUNCATE
        return GetCommandLogLevel(const_cast<Node *>(statement)) != LOGSTMT_ALL;
    }
}

bool has_kind(const Node *statement, TransactionStmtKind kind) {
    return IsA(statement, TransactionStmt) && reinterpret_cast<const TransactionStmt *>(statement)->kind == kind;
}

bool commits_prepared(const Node *statement) { return has_kind(statement, TRANS_STMT_COMMIT_PREPARED); }

// COMMIT PREPARED or ROLLBACK PREPARED; their own transaction has no xid.
bool finishes_prepared(const Node *statement) { return commits_prepared(statement) || has_kind(statement, TRANS_STMT_ROLLBACK_PREPARED); }

bool begins_block(const Node *statement) { return has_kind(statement, TRANS_STMT_BEGIN) || has_kind(statement, TRANS_STMT_START); }

// ACCESS SHARE is the lock of any SELECT, and pg_dump takes it.
bool excludes_others(const Node *statement) {
    return IsA(statement, LockStmt) && reinterpret_cast<const LockStmt *>(statement)->mode != AccessShareLock;
}

void before_utility(const Node *statement) {
    if (finishes_prepared(statement)) {
        fence_finishing_prepared(commits_prepared(statement));
    } else if (writes(statement)) {
        before_write(statement);
    } else if (IsA(statement, CopyStmt) && reinterpret_cast<const CopyStmt *>(statement)->relation != nullptr) {
        before_read(statement); // of a whole table, without the executor
    } else if (IsA(statement, ListenStmt) || excludes_others(statement)) {
        require_lease(statement);
        fence_this_transaction();
    }
    if (IsA(statement, LockStmt) || writes(statement))
        expect_table_locks();
    admission_lease_is_back();
}

} // namespace

bool takes_session_advisory_lock(Oid function) {
    switch (function) {
    case F_PG_ADVISORY_LOCK_INT8:
    case F_PG_ADVISORY_LOCK_SHARED_INT8:
    case F_PG_ADVISORY_LOCK_INT4_INT4:
    case F_PG_ADVISORY_LOCK_SHARED_INT4_INT4:
    case F_PG_TRY_ADVISORY_LOCK_INT8:
    case F_PG_TRY_ADVISORY_LOCK_SHARED_INT8:
    case F_PG_TRY_ADVISORY_LOCK_INT4_INT4:
    case F_PG_TRY_ADVISORY_LOCK_SHARED_INT4_INT4:
        return true;
    default:
        return false;
    }
}

bool takes_advisory_lock(Oid function) {
    switch (function) {
    case F_PG_ADVISORY_XACT_LOCK_INT8:
    case F_PG_ADVISORY_XACT_LOCK_SHARED_INT8:
    case F_PG_ADVISORY_XACT_LOCK_INT4_INT4:
    case F_PG_ADVISORY_XACT_LOCK_SHARED_INT4_INT4:
    case F_PG_TRY_ADVISORY_XACT_LOCK_INT8:
    case F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT8:
    case F_PG_TRY_ADVISORY_XACT_LOCK_INT4_INT4:
    case F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT4_INT4:
        return true;
    default:
        return takes_session_advisory_lock(function);
    }
}

[[gnu::hot]] void fence_query(QueryDesc *query, int flags) {
    if (is_standby())
        admission_end_if_fenced(true);
    end_session_if_refused();
    PlannedStmt *planned = query->plannedstmt;
    if (fence_applies() && (!CommandIsReadOnly(planned) || reads_tables(planned)))
        wait_for_drain();
    if ((flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && applies()) {
        if (!CommandIsReadOnly(planned))
            before_write(reinterpret_cast<Node *>(planned));
        else if ((guc_fence_reads != fence_reads_off || !is_settled()) && reads_tables(planned))
            before_read(reinterpret_cast<Node *>(planned));
        admission_lease_is_back();
    } else if ((flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && is_standby() && !CommandIsReadOnly(planned)) {
        refuse_on_standby(reinterpret_cast<Node *>(planned));
    }
}

// PostgreSQL asks here whenever an expression that calls the function is made ready to run.
[[gnu::hot]] void fence_function(Oid object) {
    if (is_standby() && promotes(object) && !planted(Bug::manual_promotion))
        refuse_promotion();
    if (object >= FirstNormalObjectId && applies())
        expect_sequence_values(); // it may be written in C, or be another name for nextval()
    if (reads_without_executor(object) && applies())
        fence_read();
    if (!shows_without_commit(object))
        return;
    if (applies()) {
        if (!lease_holds())
            refuse_write_without_lease(psprintf("execute %s()", get_func_name(object)));
        fence_this_transaction();
    }
    if (takes_session_advisory_lock(object))
        note_lock_or_listen(); // also on a standby, whose locks outlast its promotion
}

[[gnu::hot]] void fence_utility(UtilityCall &call) {
    const Node *statement = call.planned->utilityStmt;
    bool fenced = applies();
    if (is_standby())
        admission_end_if_fenced(false);
    if (!IsA(statement, TransactionStmt)) // a failed ROLLBACK would hide the refusal from the application
        end_session_if_refused();
    if (IsA(statement, AlterSystemStmt) && fence_applies())
        keep_sync_setting(reinterpret_cast<const AlterSystemStmt *>(statement));
    if (fence_applies() && (begins_block(statement) || IsA(statement, CopyStmt) || writes(statement)))
        wait_for_drain();
    if (fenced)
        before_utility(statement);
    else if (is_standby() && writes(statement))
        refuse_on_standby(statement);
    if (IsA(statement, ListenStmt))
        note_lock_or_listen();
    bool finished_prepared = fenced && finishes_prepared(statement);
    bool committed = finished_prepared && commits_prepared(statement);
    bool copies = fenced && copies_sequences(statement);
    call.proceed();
    if (finished_prepared)
        fence_prepared_finished(committed);
    if (copies)
        reset_copied_sequences(statement);
}

} // namespace pg_ha
