// SPDX-License-Identifier: PostgreSQL
#include "replay_guard.hpp"

#include "generated_keys.hpp"
#include "kept_keys.hpp"
#include "lock_conflicts.hpp"
#include "read_digest.hpp"
#include "routed/link/lost_transaction.hpp"
#include "routed/link/positions.hpp"
#include "routed/outcome/commit_marks.hpp"
#include "routed/outcome/outcome_search.hpp"
#include "routed/state/sequence_values.hpp"
#include "routing/decisions.hpp"
#include "session/statements.hpp"

namespace pg_ha {

namespace {

using routing::ReplayObstacle;

routing::ReplayGuard replay_guard;
routing::Position original_locked_since;
bool block_listens = false;

// The router may ignore the report, so the transaction is lost here too.
bool fails_replay(ReplayObstacle obstacle) {
    if (obstacle == ReplayObstacle::none || !replay_guard.prevent_replay(obstacle))
        return false;
    send_to_router(routing::NoReplay{obstacle});
    mark_open_transaction_lost(obstacle);
    return true;
}

// The client may have computed its writes from anything that its locks protect, also outside the transaction. The
// position is taken first, so that an error of the search fails the replay instead of repeating the search.
ReplayObstacle check_locks_of_original() {
    const routing::Position since = std::exchange(original_locked_since, {});
    if (since.timeline == 0 || !TransactionIdIsValid(GetTopTransactionIdIfAny()))
        return ReplayObstacle::none;
    const XLogRecPtr from = std::min<XLogRecPtr>(since.lsn, end_in_history(since, current_position()));
    const bool may_conflict = from == InvalidXLogRecPtr || find_other_transactions(from).have_taken_own_locks;
    return may_conflict ? ReplayObstacle::lock_conflict : ReplayObstacle::none;
}

// DDL and TRUNCATE take table locks that keep out readers and writers, and COPY TO reads without the executor.
bool has_unwatched_reads(const Node *statement) {
    if (IsA(statement, CopyStmt))
        return !reinterpret_cast<const CopyStmt *>(statement)->is_from;
    // What these run passes the hooks. GetCommandLogLevel() would never return for a statement that executes itself.
    if (IsA(statement, ExecuteStmt) || IsA(statement, ExplainStmt))
        return false;
    return IsA(statement, TruncateStmt) || GetCommandLogLevel(const_cast<Node *>(statement)) == LOGSTMT_DDL;
}

} // namespace

void expect_replay(const routing::ReplayPlan &plan, const routing::Position &locked_since) {
    replay_guard.expect_replay(plan);
    original_locked_since = locked_since;
    offer_kept_keys(plan.requests > 0 ? plan.keys : "");
}

void prevent_replay(ReplayObstacle obstacle) {
    if (fails_replay(obstacle))
        fail_if_transaction_is_lost();
}

void before_external_effects() {
    prevent_replay(ReplayObstacle::outside_effects);
    mark_external_effects();
}

// Such locks often guard work outside the database, which another client may have done meanwhile.
void check_query_for_replay(const PlannedStmt *planned) {
    for (const PlanRowMark *mark : items_of<PlanRowMark>(planned->rowMarks))
        if (mark->waitPolicy != LockWaitBlock)
            prevent_replay(ReplayObstacle::skip_locked);
}

void check_utility_for_replay(const Node *statement) {
    block_listens = block_listens || IsA(statement, ListenStmt);
    if (has_unwatched_reads(statement))
        note_unwatched_read();
    if (IsA(statement, LockStmt))
        prevent_replay(ReplayObstacle::table_lock);
    // The next primary can have other WAL at that position, and the replay would report it as flushed.
    if (is_wait_for_lsn(statement))
        prevent_replay(ReplayObstacle::wait_for_lsn);
    if (const auto *set = reinterpret_cast<const VariableSetStmt *>(statement);
        IsA(statement, VariableSetStmt) && set->kind == VAR_SET_MULTI && strcmp(set->name, "TRANSACTION SNAPSHOT") == 0)
        prevent_replay(ReplayObstacle::shared_snapshot);
}

void check_function_for_replay(Oid function) {
    if (takes_advisory_lock(function))
        prevent_replay(ReplayObstacle::advisory_lock);
    else if (function == F_PG_EXPORT_SNAPSHOT)
        prevent_replay(ReplayObstacle::shared_snapshot);
    else if (function == F_SETVAL_REGCLASS_INT8 || function == F_SETVAL_REGCLASS_INT8_BOOL)
        prevent_replay(ReplayObstacle::setval);
    else if (function == F_LO_OPEN || function == F_LO_GET_OID || function == F_LO_GET_OID_INT8_INT4)
        note_unwatched_read();
}

// LISTEN leaves no commit mark. If the original has committed it, notifications may have been lost since.
void check_commit_for_replay() {
    if (block_listens)
        prevent_replay(ReplayObstacle::commit);
    check_rows_of_foreign_keys();
}

void report_for_replay(bool idle) {
    if (const uint32 left = replay_guard.requests_left(); left > 0 && !idle)
        (void)fails_replay(check_order_of_keys(left == 1));
    if (replay_guard.requests_left() == 1 && !idle)
        (void)fails_replay(check_locks_of_original());
    replay_guard.end_request(idle);
    if (replay_guard.requests_left() == 0)
        offer_kept_keys("");
    if (idle) {
        block_listens = false;
        return forget_generated_keys();
    }
    note_unlogged_sequences();
    if (!wants_replay())
        return;
    if (replay_guard.allows_replay())
        report_generated_keys();
    else if (const ReplayObstacle obstacle = replay_guard.take_unreported(); obstacle != ReplayObstacle::none)
        send_to_router(routing::NoReplay{obstacle});
}

} // namespace pg_ha
