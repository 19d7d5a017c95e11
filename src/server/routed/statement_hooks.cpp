// SPDX-License-Identifier: PostgreSQL
#include "statement_hooks.hpp"

#include "attach.hpp"
#include "departure.hpp"
#include "routed/internals/setting_values.hpp"
#include "routed/link/answer.hpp"
#include "routed/link/client_pids.hpp"
#include "routed/link/link.hpp"
#include "routed/link/lost_transaction.hpp"
#include "routed/login/login_check.hpp"
#include "routed/outcome/commit_marks.hpp"
#include "routed/pool/shared_caches.hpp"
#include "routed/replay/function_effects.hpp"
#include "routed/replay/generated_keys.hpp"
#include "routed/replay/replay_guard.hpp"
#include "routed/replay/table_effects.hpp"
#include "routed/state/advisory_locks.hpp"
#include "routed/state/custom_settings.hpp"
#include "routed/state/pins.hpp"
#include "routed/state/prepared_statements.hpp"
#include "routed/state/sequence_values.hpp"
#include "routed/state/session_objects.hpp"
#include "routed/state/session_role.hpp"
#include "routed/state/stored_statements.hpp"
#include "routed/state/transaction_locks.hpp"
#include "session_state.hpp"
#include "shared/drain.hpp"

extern "C" {
#include "commands/defrem.h"
#include "executor/executor.h"
#include "storage/ipc.h"
}

namespace pg_ha {

namespace {

using routing::Pin;

GucRealCheckHook next_seed_check = nullptr;

// An object that names the temporary schema by its number does not set XACT_FLAGS_ACCESSEDTEMPNAMESPACE.
bool may_have_created_temporary_object = false;

// The transactions of an exiting backend belong to no request.
bool is_observed() { return routed.logged_in && routed.reports() && !proc_exit_inprogress; }

template <class Statement> const Statement *as(const Node *statement) {
    return reinterpret_cast<const Statement *>(statement);
}

void before_marked_commit() {
    if (routed.request.read_only)
        ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
                        errmsg("cannot commit changes through the read port of pg_ha_router"),
                        errhint("Connect to the router's write port.")));
    prevent_replay(routing::ReplayObstacle::commit);
}

bool is_plpgsql(const DoStmt *block) {
    for (auto *option : items_of<DefElem>(block->args))
        if (strcmp(option->defname, "language") == 0)
            return strcmp(defGetString(option), "plpgsql") == 0;
    return true;
}

// A chained transaction would not have the lost one's isolation level, so AND CHAIN does not count.
bool ends_transaction_block(const Node *statement) {
    if (!IsA(statement, TransactionStmt) || as<TransactionStmt>(statement)->chain)
        return false;
    const TransactionStmtKind kind = as<TransactionStmt>(statement)->kind;
    return kind == TRANS_STMT_ROLLBACK || kind == TRANS_STMT_COMMIT || kind == TRANS_STMT_PREPARE;
}

void before_utility(const Node *statement) {
    if (!ends_transaction_block(statement))
        fail_if_transaction_is_lost();
    if (!IsA(statement, TransactionStmt) && !IsA(statement, VariableSetStmt) && !IsA(statement, DiscardStmt))
        fail_if_role_is_lost();
    withdraw_stand_ins();
    check_utility_for_replay(statement);
    reclaim_transaction(statement);
    note_utility_of_transaction(statement);
    before_tables_of_utility(statement);
    switch (nodeTag(statement)) {
    case T_DeclareCursorStmt:
        wait_for_drain();
        break;
    case T_VariableSetStmt:
        if (as<VariableSetStmt>(statement)->kind != VAR_SET_MULTI) // SET TRANSACTION
            note_possible_assignment();
        break;
    case T_TransactionStmt:
        restore_start_time();
        if (const TransactionStmtKind kind = as<TransactionStmt>(statement)->kind;
            (kind == TRANS_STMT_COMMIT_PREPARED || kind == TRANS_STMT_ROLLBACK_PREPARED) && !RecoveryInProgress()) {
            session_pins.awaits_second_phase = false;
            before_marked_commit();
            mark_two_phase();
        }
        break;
    case T_ListenStmt:
        wait_for_drain();
        [[fallthrough]];
    case T_UnlistenStmt:
        note_session_state(Pin::listen);
        break;
    case T_NotifyStmt:
        note_notification();
        break;
    case T_DoStmt:
        if (is_plpgsql(as<DoStmt>(statement)))
            break;
        [[fallthrough]];
    case T_LoadStmt:
        note_lasting_state(Pin::loaded_code);
        before_external_effects();
        break;
    case T_CopyStmt:
        if (as<CopyStmt>(statement)->filename == nullptr)
            break;
        [[fallthrough]];
    case T_AlterSubscriptionStmt:
    case T_CreateSubscriptionStmt:
    case T_DropSubscriptionStmt:
        wait_for_drain();
        [[fallthrough]];
    case T_AlterSystemStmt:
        before_external_effects();
        break;
    default:
        break;
    }
}

// A procedure that rolls back frees its own CALL, so only the statements below may still be read.
void after_utility(NodeTag kind, const Node *statement, const PlannedStmt *planned, const char *text) {
    switch (kind) {
    case T_PrepareStmt:
        report_prepared(planned, text);
        break;
    case T_DeallocateStmt:
        report_deallocated(as<DeallocateStmt>(statement)->name);
        break;
    case T_DiscardStmt:
        note_session_state(Pin::temporary_objects);
        if (const DiscardMode mode = as<DiscardStmt>(statement)->target;
            mode == DISCARD_ALL || mode == DISCARD_SEQUENCES)
            note_sequences_discarded();
        if (as<DiscardStmt>(statement)->target == DISCARD_ALL) {
            report_deallocated(nullptr);
            set_pin(Pin::unlogged_tables, false);
            note_lock_change();
        }
        break;
    case T_DeclareCursorStmt:
        if ((as<DeclareCursorStmt>(statement)->options & CURSOR_OPT_HOLD) != 0)
            note_held_cursor(as<DeclareCursorStmt>(statement)->portalname);
        break;
    default:
        break;
    }
}

// The seed outlasts a local setting, a function's SET clause and a rollback.
bool before_new_seed(double *value, void **extra, GucSource source) {
    if (source == PGC_S_SESSION && routed.reports())
        note_lasting_state(Pin::random_seed);
    return next_seed_check(value, extra, source);
}

} // namespace

void statement_hooks_install() {
    next_seed_check = std::exchange(as_real(find_setting("seed"))->check_hook, before_new_seed);
}

[[gnu::hot]] void before_routed_query(QueryDesc *query) {
    fail_if_transaction_is_lost();
    if (is_observed()) {
        fail_if_role_is_lost();
        session_pins.awaits_second_phase = false; // another session may run that phase
        check_query_for_replay(query->plannedstmt);
        note_query_of_transaction(query->plannedstmt);
        before_tables_of_query(query->plannedstmt->rtable);
    }
}

[[gnu::hot]] void after_start_of_routed_query(QueryDesc *query) {
    if (is_observed())
        watch_generated_keys(query);
}

// Only a simple query runs with the very string that the client sent. In the extended protocol, the tag of a query is
// sent before the commit.
[[gnu::hot]] void before_end_of_routed_query(QueryDesc *query) {
    if (is_observed() && query->sourceText == debug_query_string && query->plannedstmt->canSetTag) {
        const CommandTag tag = query->operation == CMD_SELECT
                                   ? CMDTAG_SELECT
                                   : CreateCommandTag(reinterpret_cast<Node *>(query->plannedstmt));
        note_statement_finished(tag, query->estate->es_processed,
                                is_last_statement(query->plannedstmt, query->sourceText));
    }
}

[[gnu::hot]] void run_routed_utility(UtilityCall &call) {
    if (!is_observed())
        return call.proceed();
    Node *statement = call.planned->utilityStmt;
    const bool is_of_client = call.context == PROCESS_UTILITY_TOPLEVEL;
    const bool chains = IsA(statement, TransactionStmt) && as<TransactionStmt>(statement)->chain;
    const CommandTag default_tag = CreateCommandTag(statement);
    const NodeTag kind = nodeTag(statement);
    const bool ends_query = is_of_client && is_last_statement(call.planned, call.text);
    if (is_of_client)
        note_statement_started();
    before_utility(statement);
    call.proceed();
    after_utility(kind, statement, call.planned, call.text);
    if (!is_of_client)
        return;
    const QueryCompletion *completion = call.completion;
    const bool has_tag = completion != nullptr && completion->commandTag != CMDTAG_UNKNOWN;
    note_statement_finished(chains    ? CMDTAG_UNKNOWN
                            : has_tag ? completion->commandTag
                                      : default_tag,
                            has_tag ? completion->nprocessed : 0, ends_query);
}

[[gnu::hot]] void before_routed_access(ObjectAccessType access, Oid catalog, Oid object) {
    if (!is_observed())
        return;
    if (access == OAT_FUNCTION_EXECUTE) {
        fail_if_role_is_lost();
        before_builtin_function(object);
        if (object == F_PG_PREPARED_STATEMENT)
            enter_all_stored_statements();
    } else if (access == OAT_TRUNCATE) {
        before_truncate(object);
    } else if (access == OAT_POST_CREATE) {
        may_have_created_temporary_object = OidIsValid(MyProc->tempNamespaceId);
        note_new_object(catalog);
    }
}

void before_routed_function(Oid function) {
    if (is_observed())
        before_user_function(function);
}

[[gnu::hot]] void at_routed_transaction_event(XactEvent event) {
    if (event == XACT_EVENT_PRE_COMMIT)
        read_rules_of_login();
    if (!is_observed())
        return;
    const bool has_committed = event == XACT_EVENT_COMMIT || event == XACT_EVENT_PREPARE;
    routed.has_committed = routed.has_committed || has_committed;
    if (has_committed || event == XACT_EVENT_ABORT)
        forget_transaction_locks();
    if (event == XACT_EVENT_PRE_PREPARE)
        begin_brief_state(); // or a drain would end between the two phases
    if (event == XACT_EVENT_PREPARE)
        session_pins.awaits_second_phase = true;
    if (event == XACT_EVENT_ABORT) {
        note_abort_for_sequences();
        (void)take_notification();
    }
    if (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE)
        return;
    fail_if_transaction_is_lost();
    check_commit_for_replay();
    report_cancel();
    report_sequence_values();
    // NOTIFY takes its transaction ID only after this callback.
    if (!take_notification() && !TransactionIdIsValid(GetTopTransactionIdIfAny()) && event == XACT_EVENT_PRE_COMMIT)
        return;
    before_marked_commit();
    if (!report_custom_settings())
        note_session_state(Pin::settings);
    const bool has_created = std::exchange(may_have_created_temporary_object, false);
    if (has_created || (MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0)
        note_session_state(Pin::temporary_objects);
    if (event == XACT_EVENT_PRE_COMMIT)
        mark_commit(session_state_changes(Ending::commit));
    else
        mark_two_phase();
}

} // namespace pg_ha
