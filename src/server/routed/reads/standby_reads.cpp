// SPDX-License-Identifier: PostgreSQL
#include "standby_reads.hpp"

#include "routed/link/answer.hpp"
#include "routed/link/link.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/proclang.h"
#include "executor/executor.h"
}

namespace pg_ha {

namespace {

bool in_read_only_block = false;
bool block_keeps_results = false;
bool is_declining = false;
bool block_has_snapshot = false;
int last_sqlstate = 0;

// Numbers of requests.
uint64 request_with_snapshot = 0; // the last one that has ended a block with a snapshot
uint64 request_that_may_decline = 0;

bool takes_only_reads() { return routed.logged_in && routed.request.splitting == routing::Splitting::standby; }

// The message reaches the router even if a function catches the error. A client sees the error only if it has already
// received a part of the answer.
[[noreturn]] void decline() {
    send_to_router(routing::Declined{});
    is_declining = true;
    ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
                    errmsg("the request began on a standby, but needs the primary"),
                    errhint("Retry the transaction, or use the router's write port for it.")));
}

void report_block() {
    send_to_router(
        routing::ReadTransaction{block_keeps_results, block_has_snapshot, GetCurrentTransactionStartTimestamp()});
}

void keep_results_of_block() {
    if (in_read_only_block && !std::exchange(block_keeps_results, true))
        report_block();
}

// ---- queries ----

// System views describe the server that answers, and a standby's sequences are ahead of the primary's.
bool is_same_on_all_servers(const RangeTblEntry *entry) {
    if (!OidIsValid(entry->relid))
        return true;
    const char kind = entry->relkind != 0 ? entry->relkind : get_rel_relkind(entry->relid);
    return kind != RELKIND_FOREIGN_TABLE && kind != RELKIND_SEQUENCE &&
           (kind != RELKIND_VIEW || entry->relid >= FirstNormalObjectId);
}

bool only_reads(const PlannedStmt *planned) {
    if (planned->commandType != CMD_SELECT || planned->hasModifyingCTE || planned->rowMarks != NIL)
        return false;
    for (const RangeTblEntry *entry : items_of<RangeTblEntry>(planned->rtable))
        if (!is_same_on_all_servers(entry))
            return false;
    return true;
}

// Only a simple query runs with the very string that the client sent.
bool has_successor(const QueryDesc *query) {
    return query->sourceText == debug_query_string && !is_last_statement(query->plannedstmt, query->sourceText);
}

// These are stable and parallel safe, but describe the server or its running transactions.
bool describes_server(std::string_view function) {
    for (const std::string_view prefix : {"pg_available_", "pg_current_", "pg_get_replication_", "pg_postmaster_",
                                          "pg_replication_", "pg_show_", "pg_stat_", "pg_tablespace_", "txid_current"})
        if (function.starts_with(prefix))
            return true;
    return function == "mxid_age" || function == "version";
}

// What SQL and PL/pgSQL functions do passes these hooks too. Of other stable functions, those that depend on the state
// of the backend or the server are not parallel safe.
bool function_only_reads(Oid function) {
    HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
    if (!HeapTupleIsValid(row))
        return false;
    const auto *entry = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    const char volatility = entry->provolatile;
    const bool is_same_everywhere =
        entry->proparallel == PROPARALLEL_SAFE && !describes_server(NameStr(entry->proname));
    const Oid language = entry->prolang;
    ReleaseSysCache(row);
    if (language == INTERNALlanguageId || language == ClanguageId)
        return volatility == PROVOLATILE_IMMUTABLE || (volatility == PROVOLATILE_STABLE && is_same_everywhere);
    if (function >= FirstNormalObjectId &&
        std::exchange(request_that_may_decline, routed.ready_count) != routed.ready_count)
        send_to_router(routing::MayDecline{});
    return (volatility != PROVOLATILE_VOLATILE || in_read_only_block) &&
           (language == SQLlanguageId || language == get_language_oid("plpgsql", true));
}

// ---- utility statements ----

bool begins_read_only(const TransactionStmt *begin) {
    bool read_only = DefaultXactReadOnly;
    for (const auto *option : items_of<DefElem>(begin->options))
        if (strcmp(option->defname, "transaction_read_only") == 0)
            read_only = reinterpret_cast<const A_Const *>(option->arg)->val.ival.ival != 0;
    return read_only;
}

bool accept_transaction_statement(const TransactionStmt *statement) {
    switch (statement->kind) {
    case TRANS_STMT_BEGIN:
    case TRANS_STMT_START:
        if (!RecoveryInProgress() || !begins_read_only(statement))
            return false;
        in_read_only_block = true;
        report_block();
        return true;
    case TRANS_STMT_PREPARE:
    case TRANS_STMT_COMMIT_PREPARED:
    case TRANS_STMT_ROLLBACK_PREPARED:
        return false;
    default:
        return IsTransactionBlock() || IsAbortedTransactionBlockState();
    }
}

// A SET that outlasts the block shows in the report of the settings, which the router takes for a refusal.
bool accept_utility(const Node *statement) {
    switch (nodeTag(statement)) {
    case T_TransactionStmt:
        return accept_transaction_statement(reinterpret_cast<const TransactionStmt *>(statement));
    case T_DeclareCursorStmt:
        keep_results_of_block();
        return in_read_only_block &&
               (reinterpret_cast<const DeclareCursorStmt *>(statement)->options & CURSOR_OPT_HOLD) == 0;
    case T_VariableSetStmt:
    case T_FetchStmt:
    case T_ClosePortalStmt:
        return in_read_only_block;
    default:
        return false;
    }
}

// ---- transactions ----

// A function discards an error before it rolls back, so only a context callback sees the SQLSTATE. This one is the
// outermost, and may therefore stay.
void watch_errors() {
    static ErrorContextCallback watcher = {nullptr, [](void *) { last_sqlstate = geterrcode(); }, nullptr};
    ErrorContextCallback **end = &error_context_stack;
    while (*end != nullptr && *end != &watcher)
        end = &(*end)->previous;
    *end = &watcher;
}

} // namespace

// Each write may pass here first, and must not fill the log.
bool is_error_of_declined_request(const ErrorData *error) {
    return error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE && std::exchange(is_declining, false);
}

[[gnu::hot]] void decline_query_unless_read(QueryDesc *query) {
    if (takes_only_reads()) {
        if (!RecoveryInProgress() || !only_reads(query->plannedstmt) || (!in_read_only_block && has_successor(query)))
            decline();
        // The router has not waited for WAL replay, because the request began with a snapshot.
        if (request_with_snapshot == routed.ready_count)
            decline();
        if (in_read_only_block && IsolationUsesXactSnapshot() && !std::exchange(block_has_snapshot, true)) {
            block_keeps_results = true;
            report_block();
        }
    }
}

[[gnu::hot]] void decline_function_unless_read(Oid function) {
    if (takes_only_reads()) {
        if (function == F_SET_CONFIG && in_read_only_block)
            keep_results_of_block();
        else if (!function_only_reads(function))
            decline();
    }
}

[[gnu::hot]] void run_reading_utility(UtilityCall &call) {
    if (takes_only_reads() && !accept_utility(call.planned->utilityStmt))
        decline();
    call.proceed();
}

[[gnu::hot]] void end_read_only_block(XactEvent event) {
    if (event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT)
        return;
    if (block_has_snapshot)
        request_with_snapshot = routed.ready_count;
    in_read_only_block = block_keeps_results = block_has_snapshot = is_declining = false;
}

// A function may have caught an error that only a standby raises, as for an unlogged table. Without an error, the
// client has rolled back to a savepoint.
void after_caught_error(SubXactEvent event) {
    if (!takes_only_reads())
        return;
    if (event == SUBXACT_EVENT_START_SUB)
        watch_errors();
    const int sqlstate = std::exchange(last_sqlstate, 0);
    if (event == SUBXACT_EVENT_ABORT_SUB && sqlstate != 0 && !IsAbortedTransactionBlockState() &&
        !routing::is_same_on_all_servers(unpack_sql_state(sqlstate)))
        send_to_router(routing::Declined{});
}

} // namespace pg_ha
