// SPDX-License-Identifier: PostgreSQL
#include "read_digest.hpp"

#include "lock_conflicts.hpp"
#include "replay_guard.hpp"
#include "routed/internals/expression_steps.hpp"
#include "routed/link/lost_transaction.hpp"
#include "shared/compat_statements.hpp"

extern "C" {
#include "access/tableam.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "nodes/nodeFuncs.h"
#include "miscadmin.h"
#include "utils/datum.h"
#include "utils/rel.h"
}

namespace pg_ha {

namespace {

// Since the session was last idle.
struct Reads {
    // A sum does not depend on the order in which a plan returns its rows.
    uint64 sum = 0;
    bool is_unknown = false;

    // Set by refuse_reads_from().
    TransactionId restricted_transaction = InvalidTransactionId;
    TransactionId oldest_committed = InvalidTransactionId;
    XLogRecPtr restricted_since = InvalidXLogRecPtr;
};

Reads reads;

bool are_reads_restricted() {
    return TransactionIdIsValid(reads.restricted_transaction) &&
           reads.restricted_transaction == GetTopTransactionIdIfAny();
}

void refuse_if_restricted() {
    if (!are_reads_restricted())
        return;
    prevent_replay(routing::ReplayObstacle::key_snapshot);
    mark_open_transaction_lost(routing::ReplayObstacle::key_snapshot);
    fail_if_transaction_is_lost();
}

uint64 hash_of(uint64 number, uint64 seed) {
    return hash_bytes_extended(reinterpret_cast<const unsigned char *>(&number), sizeof(number), seed);
}

// An index-only scan has no row version, and some bitmap scans have only null values.
void add_values(TupleTableSlot *row, Oid table) {
    refuse_if_restricted();
    slot_getallattrs(row);
    uint64 hash = table;
    for (int i = 0; i < row->tts_nvalid; i++) {
        const FormData_pg_attribute *column = TupleDescAttr(row->tts_tupleDescriptor, i);
        hash = hash_of(row->tts_isnull[i] ? 0 : datum_image_hash(row->tts_values[i], column->attbyval, column->attlen),
                       hash);
    }
    reads.sum += hash;
}

// The next primary can use a lost transaction's ID again, so the content counts too. The transaction's own rows have
// other IDs and times in a replay, and are only counted.
void add_version(const HeapTupleData *version, Oid table) {
    const TransactionId writer = HeapTupleHeaderGetRawXmin(version->t_data);
    const bool is_frozen = HeapTupleHeaderXminFrozen(version->t_data);
    const bool is_own = !is_frozen && TransactionIdIsCurrentTransactionId(writer);
    // Only the queries of a foreign key run in this mode. Their key is unique, so a row that they find hides no other.
    if (are_reads_restricted() &&
        !(InNoForceRLSOperation() && (is_own || is_frozen || TransactionIdPrecedes(writer, reads.oldest_committed))))
        refuse_if_restricted();
    const uint8 header_bytes = version->t_data->t_hoff;
    reads.sum +=
        is_own ? hash_of(0, table)
               : hash_bytes_extended(reinterpret_cast<const unsigned char *>(version->t_data) + header_bytes,
                                     static_cast<int>(version->t_len - header_bytes), uint64{table} << 32 | writer);
}

TupleTableSlot *watched_scan(PlanState *node) {
    TupleTableSlot *result = run_node(node);
    if (TupIsNull(result)) {
        refuse_if_restricted();
        return result;
    }
    const auto *scan = reinterpret_cast<const ScanState *>(node);
    TupleTableSlot *row = scan->ss_ScanTupleSlot;
    const Oid table = RelationGetRelid(scan->ss_currentRelation);
    const bool is_of_heap = TTS_IS_BUFFERTUPLE(row) || TTS_IS_HEAPTUPLE(row);
    if (const HeapTupleData *version = is_of_heap ? reinterpret_cast<HeapTupleTableSlot *>(row)->tuple : nullptr)
        add_version(version, table);
    else
        add_values(row, table);
    return result;
}

// ON CONFLICT reads without a scan. The number of rows shows what DO NOTHING has found, and the WAL what DO UPDATE has.
TupleTableSlot *watched_write(PlanState *node) {
    const auto *plan = reinterpret_cast<const ModifyTable *>(node->plan);
    if (plan->onConflictAction != ONCONFLICT_NONE)
        refuse_if_restricted();
    if (selects_on_conflict(plan))
        note_unwatched_read();
    TupleTableSlot *result = run_node(node);
    const Oid table = RelationGetRelid(reinterpret_cast<ModifyTableState *>(node)->rootResultRelInfo->ri_RelationDesc);
    if (!TupIsNull(result))
        reads.sum += hash_of(1, table);
    else if (plan->canSetTag)
        reads.sum += hash_of(2 + node->state->es_processed, table);
    else if (plan->onConflictAction == ONCONFLICT_NOTHING && plan->returningLists == NIL)
        note_unwatched_read();
    return result;
}

// Only heap tables log their row locks, and a sequence changes in place.
bool is_heap_table(Relation relation) {
    return relation->rd_tableam == GetHeapamTableAmRoutine() && relation->rd_rel->relkind != RELKIND_SEQUENCE;
}

bool watch_node(PlanState *node, void *context) {
    switch (nodeTag(node)) {
    case T_BitmapHeapScanState:
    case T_IndexOnlyScanState:
    case T_IndexScanState:
    case T_SampleScanState:
    case T_SeqScanState:
    case T_TidRangeScanState:
    case T_TidScanState:
        if (is_heap_table(reinterpret_cast<ScanState *>(node)->ss_currentRelation))
            wrap_node(node, watched_scan);
        else
            note_unwatched_read();
        break;
    case T_ModifyTableState:
        wrap_node(node, watched_write);
        break;
    case T_CustomScanState:
    case T_ForeignScanState:
    case T_GatherMergeState:
    case T_GatherState:
        note_unwatched_read();
        break;
    default:
        break;
    }
    return planstate_tree_walker(node, as_walker(watch_node), context);
}

} // namespace

void watch_reads(QueryDesc *query) {
    if (query->planstate == nullptr)
        return;
    (void)watch_node(query->planstate, nullptr);
    for (PlanState *subplan : items_of<PlanState>(query->estate->es_subplanstates))
        if (subplan != nullptr)
            (void)watch_node(subplan, nullptr);
}

void skip_reads(QueryDesc *query) {
    reads.is_unknown = true;
    if (are_reads_restricted())
        watch_reads(query);
}

void note_unwatched_read() {
    reads.is_unknown = true;
    refuse_if_restricted();
}

uint64 digest_of_reads() { return reads.is_unknown ? 0 : reads.sum | 1; }

void refuse_reads_from(TransactionId oldest_committed, XLogRecPtr since) {
    reads.restricted_transaction = GetTopTransactionIdIfAny();
    reads.oldest_committed = oldest_committed;
    reads.restricted_since = since;
}

// A foreign key locks the row that it finds, so the WAL shows whether another transaction has written that row.
void check_rows_of_foreign_keys() {
    if (checks_keys_without_executor && are_reads_restricted() &&
        find_other_transactions(reads.restricted_since).have_taken_own_locks)
        refuse_if_restricted();
}

void forget_reads() { reads = {}; }

} // namespace pg_ha
