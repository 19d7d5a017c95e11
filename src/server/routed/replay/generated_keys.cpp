// SPDX-License-Identifier: PostgreSQL
#include "generated_keys.hpp"

#include "kept_keys.hpp"
#include "read_digest.hpp"
#include "replay_guard.hpp"
#include "routed/internals/backend_internals.hpp"
#include "routed/internals/expression_steps.hpp"
#include "routed/link/link.hpp"
#include "routed/link/positions.hpp"
#include "routed/state/sequence_reservations.hpp"
#include "routed/state/sequence_values.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "catalog/pg_sequence.h"
#include "commands/sequence.h"
#include "common/hashfn.h"
#include "parser/parsetree.h"
#include "storage/pmsignal.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/timeout.h"
#include "utils/uuid.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

namespace {

// Since the session was last idle.
uint32 keys_generated = 0;

// Of the current request: a list of GeneratedKey, the flushed WAL before the first, and the WAL that reserves them.
Buffer unreported_keys;
routing::Position before_unreported_keys;
XLogRecPtr keys_reserved_at = InvalidXLogRecPtr;

// Before the value is drawn, so that a later setval() follows the position.
uint32 begin_key() {
    if (unreported_keys.view().empty())
        before_unreported_keys = current_position();
    return keys_generated++;
}

void record_key(const GeneratedKey &key) {
    if (unreported_keys.bytes.data == nullptr)
        emptied(&unreported_keys);
    routing::encode(unreported_keys, key);
    keys_reserved_at = std::max<XLogRecPtr>(keys_reserved_at, key.reserved_at);
}

// ---- sequences ----

// Returns the end of the sequence's last WAL record, which covers all values drawn so far. Zero means that nothing
// keeps the sequence from returning them again.
XLogRecPtr reservation_of(Oid sequence) {
    HeapTuple row = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
    if (!HeapTupleIsValid(row))
        return InvalidXLogRecPtr;
    const bool cycles = reinterpret_cast<Form_pg_sequence>(GETSTRUCT(row))->seqcycle;
    ReleaseSysCache(row);
    return cycles ? InvalidXLogRecPtr : end_of_reservation(sequence);
}

// A replay draws a fresh value too, so PostgreSQL makes all its checks, and sets the sequence of lastval().
int64 draw_from_sequence(Oid sequence, bool checks_privileges) {
    if (keys_generated >= kept_keys_max)
        return nextval_internal(sequence, checks_privileges);
    GeneratedKey key = {begin_key(), sequence};
    SequenceEntry *entry = find_sequence_entry(sequence);
    const SequenceEntry before = entry != nullptr ? *entry : SequenceEntry{};
    key.value = nextval_internal(sequence, checks_privileges);
    entry = entry != nullptr ? entry : find_sequence_entry(sequence);
    key.reserved_at = reservation_of(sequence);
    if (entry == nullptr)
        return key.value;
    // A value without a reservation has no file, so no kept key can replace it.
    key.file = key.reserved_at != InvalidXLogRecPtr ? entry->file : InvalidOid;
    key.ascends = entry->increment > 0;
    const GeneratedKey *kept = take_kept_key(key);
    if (kept == nullptr) {
        record_key(key);
        return key.value;
    }
    // The values of one transaction stay in the order of their sequence.
    if (before.has_value && before.used_in == entry->used_in && !kept->follows(before.value))
        prevent_replay(routing::ReplayObstacle::key_missed);
    return entry->value = entry->cached = kept->value;
}

// The sequence values include those that were drawn by calls that are not watched.
TransactionDigest digest_of_transaction() {
    TransactionDigest digest = {digest_of_reads(), 0};
    List *sequences = sequences_of_transaction();
    for (const auto *entry : items_of<SequenceEntry>(sequences)) {
        digest.sequence_values += hash_bytes_extended(reinterpret_cast<const unsigned char *>(&entry->value),
                                                      sizeof(entry->value), entry->sequence);
    }
    list_free(sequences);
    return digest;
}

Datum watched_nextval(PG_FUNCTION_ARGS) { return Int64GetDatum(draw_from_sequence(PG_GETARG_OID(0), true)); }

Datum watched_identity(PG_FUNCTION_ARGS) {
    const int64 value = draw_from_sequence(PG_GETARG_OID(0), false);
    if (PG_GETARG_OID(1) == INT8OID)
        return Int64GetDatum(value);
    return PG_GETARG_OID(1) == INT4OID ? Int32GetDatum(static_cast<int32>(value))
                                       : Int16GetDatum(static_cast<int16>(value));
}

// ---- UUIDs ----

Datum watched_uuid(PG_FUNCTION_ARGS) {
    const Datum result = gen_random_uuid(fcinfo);
    if (keys_generated >= kept_keys_max)
        return result;
    auto *bytes = reinterpret_cast<char *>(DatumGetUUIDP(result)->data);
    const GeneratedKey key = {.number = begin_key(), .uuid = {bytes, UUID_LEN}};
    if (const GeneratedKey *kept = take_kept_key(key))
        kept->uuid.copy(bytes, UUID_LEN);
    else
        record_key(key);
    return result;
}

// A UUID may be a secret. Any client can act as a router without a key, and replay other statements than those that
// showed it the value. So it keeps a UUID only where it could have written any value itself.
bool may_know_uuids(const QueryDesc *query) {
    if (routed.proven)
        return true;
    // Queries in functions have other texts than the client's statement.
    if (debug_query_string == nullptr || strcmp(query->sourceText, debug_query_string) != 0 ||
        !query->plannedstmt->canSetTag || GetUserId() != GetOuterUserId() ||
        DatumGetInt32(DirectFunctionCall1(pg_trigger_depth, 0)) > 0)
        return false;
    const PlannedStmt *planned = query->plannedstmt;
    const AclMode needed =
        planned->commandType == CMD_INSERT && !planned->hasModifyingCTE ? ACL_INSERT : ACL_INSERT | ACL_UPDATE;
    ListCell *cell = nullptr;
    foreach (cell, result_relations_of(planned))
        if (pg_class_aclmask(rt_fetch(lfirst_int(cell), planned->rtable)->relid, GetUserId(), needed, ACLMASK_ALL) !=
            needed)
            return false;
    return true;
}

void watch_step(ExprState *expression, ExprEvalStep *step, void *query) {
    if (ExecEvalStepOp(expression, step) == EEOP_NEXTVALUEEXPR)
        return replace_by_call(step, watched_identity, ObjectIdGetDatum(step->d.nextvalueexpr.seqid),
                               ObjectIdGetDatum(step->d.nextvalueexpr.seqtypid));
    if (!is_function_call(expression, step))
        return;
    PGFunction &function = step->d.func.fn_addr;
    if (function == nextval_oid)
        function = watched_nextval;
    else if (function == gen_random_uuid && may_know_uuids(static_cast<const QueryDesc *>(query)))
        function = watched_uuid;
}

// PostgreSQL logs a sequence once in 33 values. Without that record, the next primary would draw the same values
// again. No error may be raised here, so the router gets the chance to send the request elsewhere.
void wait_for_reservation() {
    constexpr long pause_us_max = 10000;
    XLogFlush(keys_reserved_at);
    if (synchronous_commit <= SYNCHRONOUS_COMMIT_LOCAL_FLUSH)
        return;
    for (long pause_us = 100; !quorum_has(keys_reserved_at); pause_us = std::min(pause_us * 3 / 2, pause_us_max)) {
        if (!lease_holds() || !PostmasterIsAlive())
            return send_to_router(routing::Unavailable{});
        if (ProcDiePending != 0 || QueryCancelPending != 0)
            return;
        pgstat_report_wait_start(WAIT_EVENT_SYNC_REP);
        pg_usleep(pause_us);
        pgstat_report_wait_end();
    }
}

// Before ReadyForQuery, PostgreSQL already counts the session as idle in its transaction.
template <class Work> void as_part_of_request(Work work) {
    const bool has_timer = get_timeout_active(IDLE_IN_TRANSACTION_SESSION_TIMEOUT);
    if (has_timer)
        disable_timeout(IDLE_IN_TRANSACTION_SESSION_TIMEOUT, false);
    pgstat_report_activity(STATE_RUNNING, nullptr);
    work();
    pgstat_report_activity(IsAbortedTransactionBlockState() ? STATE_IDLEINTRANSACTION_ABORTED : STATE_IDLEINTRANSACTION,
                           nullptr);
    if (has_timer)
        enable_timeout_after(IDLE_IN_TRANSACTION_SESSION_TIMEOUT, IdleInTransactionSessionTimeout);
}

void clear_unreported_keys() {
    unreported_keys.bytes.len = 0;
    keys_reserved_at = InvalidXLogRecPtr;
}

} // namespace

void watch_generated_keys(QueryDesc *query) {
    if (guc_replay_transactions != replay_keep_keys || !wants_replay() || routed.request.read_only ||
        !IsTransactionBlock() || keys_generated >= kept_keys_max)
        return skip_reads(query);
    watch_reads(query);
    visit_expression_steps(query, watch_step, query);
}

routing::ReplayObstacle check_order_of_keys(bool is_last_request) {
    routing::ReplayObstacle obstacle = routing::ReplayObstacle::none;
    if (is_order_check_due(is_last_request ? kept_keys_max : keys_generated))
        as_part_of_request([&obstacle] { obstacle = check_order(digest_of_transaction()); });
    return obstacle;
}

void report_generated_keys() {
    if (unreported_keys.view().empty())
        return;
    if (!is_safe_from_failover(keys_reserved_at))
        as_part_of_request(wait_for_reservation);
    send_sealed_keys(unreported_keys.view(), before_unreported_keys, digest_of_transaction());
    clear_unreported_keys();
}

void forget_generated_keys() {
    keys_generated = 0;
    forget_reads();
    clear_unreported_keys();
}

} // namespace pg_ha
