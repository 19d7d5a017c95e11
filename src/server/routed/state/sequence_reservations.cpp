// SPDX-License-Identifier: PostgreSQL
#include "sequence_reservations.hpp"

#include "routed/internals/backend_internals.hpp"
#include "sequence_values.hpp"
#include "session/fence.hpp"
#include "session/wal_notes.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/relation.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "storage/bufmgr.h"
#include "utils/rel.h"
}

namespace pg_ha {

namespace {

// With a transaction ID and WAL of its own, the commit waits like any other, and its record follows the reservation.
[[gnu::hot]] void cover_drawn_values() {
    if (!may_have_sequence_values() || synchronous_commit == SYNCHRONOUS_COMMIT_OFF)
        return;
    if (XactLastRecEnd != InvalidXLogRecPtr && TransactionIdIsValid(GetTopTransactionIdIfAny()))
        return;
    XLogRecPtr reserved_at = InvalidXLogRecPtr;
    for (const SequenceEntry *entry : items_of<SequenceEntry>(sequences_of_transaction()))
        reserved_at = std::max(reserved_at, end_of_reservation(entry->sequence));
    if (is_safe_from_failover(reserved_at))
        return;
    (void)GetTopTransactionId();
    XactLastRecEnd = write_note("sequence");
}

} // namespace

[[gnu::hot]] void cover_reservations(XactEvent event) {
    if (event == XACT_EVENT_PRE_COMMIT)
        cover_drawn_values();
}

// After DISCARD SEQUENCES, the backend no longer knows which sequences its transaction has used.
[[gnu::hot]] void cover_reservations_before_discard(UtilityCall &call) {
    if (IsA(call.planned->utilityStmt, DiscardStmt))
        cover_drawn_values();
    call.proceed();
}

// A sequence that a subtransaction has created is gone after its rollback.
XLogRecPtr end_of_reservation(Oid sequence) {
    Relation relation = try_relation_open(sequence, NoLock);
    if (relation == nullptr)
        return InvalidXLogRecPtr;
    XLogRecPtr end = InvalidXLogRecPtr;
    if (RelationIsPermanent(relation)) {
        const ::Buffer page = ReadBuffer(relation, 0);
        LockBuffer(page, BUFFER_LOCK_SHARE);
        end = BufferGetLSNAtomic(page);
        UnlockReleaseBuffer(page);
    }
    relation_close(relation, NoLock);
    return end;
}

bool is_safe_from_failover(XLogRecPtr end) {
    if (end == InvalidXLogRecPtr)
        return true;
    return end <= GetFlushRecPtr(nullptr) && (synchronous_commit <= SYNCHRONOUS_COMMIT_LOCAL_FLUSH || quorum_has(end));
}

} // namespace pg_ha
