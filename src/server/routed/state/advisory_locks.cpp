// SPDX-License-Identifier: PostgreSQL
#include "advisory_locks.hpp"

#include "routing/reservation_record.hpp"
#include "transaction_locks.hpp"

extern "C" {
#include "storage/lock.h"
}

namespace pg_ha {

namespace {

Buffer locks_at_last_answer;
bool locks_may_have_changed = false;

// Only the backend's local lock table has the count, and only a further acquisition returns its entry. A
// transaction cannot release a lock, so its count does not matter.
uint64 count_of_lock(const LOCKTAG &tag, LOCKMODE mode, LockScope scope) {
    const LOCALLOCK *local = acquire_held_lock(&tag, mode);
    (void)LockRelease(&tag, mode, true);
    for (int index = 0; index < local->numLockOwners; index++)
        if ((local->lockOwners[index].owner == nullptr) == (scope == LockScope::session))
            return scope == LockScope::session ? local->lockOwners[index].nLocks : 1;
    return 0;
}

void encode_advisory_lock(Buffer *list, const LOCKTAG &tag, LOCKMODE mode, LockScope scope) {
    if (const uint64 count = count_of_lock(tag, mode, scope); count > 0)
        routing::encode(*list, routing::HeldLock{tag.locktag_field2, tag.locktag_field3, tag.locktag_field4,
                                                 mode == ShareLock, count});
}

// ---- waits ----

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

// A lock that is held already is acquired and released without shared memory, so the visitor may do that.
void encode_advisory_locks(Buffer *list, LockScope scope) {
    for_each_own_lock([list, scope](const PROCLOCK *held) {
        const LOCKTAG &tag = held->tag.myLock->tag;
        for (const LOCKMODE mode : {ShareLock, ExclusiveLock})
            if (tag.locktag_type == LOCKTAG_ADVISORY && (held->holdMask & LOCKBIT_ON(mode)) != 0)
                encode_advisory_lock(list, tag, mode, scope);
    });
}

bool acquire_advisory_locks(std::string_view list, LockScope scope) {
    for (routing::HeldLock lock; routing::decode(list, lock);) {
        LOCKTAG tag;
        SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, lock.classid, lock.objid, lock.objsubid);
        const LOCKMODE mode = lock.is_shared ? ShareLock : ExclusiveLock;
        for (uint64 count = 0; count < lock.count; count++)
            if (LockAcquire(&tag, mode, scope == LockScope::session, true) == LOCKACQUIRE_NOT_AVAIL)
                return false;
    }
    return true;
}

void note_lock_change() {
    locks_may_have_changed = true;
    note_unrepeatable_request();
}

// A cursor can call a function in each request of its transaction.
void note_answered_locks(bool idle) {
    if (locks_may_have_changed)
        encode_advisory_locks(emptied(&locks_at_last_answer), LockScope::session);
    locks_may_have_changed = locks_may_have_changed && !idle;
}

std::string_view answered_locks() { return locks_at_last_answer.view(); }

[[gnu::hot]] void report_possible_lock_wait() {
    if (transaction_has_lock_call)
        report_lock_wait();
}

[[gnu::hot]] void forget_lock_calls(XactEvent event) {
    if (event == XACT_EVENT_COMMIT || event == XACT_EVENT_ABORT || event == XACT_EVENT_PREPARE)
        transaction_has_lock_call = false;
}

void note_function_that_may_wait(Oid function) {
    if (!routed.is_pooled() || !can_wait_for_session_lock(function))
        return;
    transaction_has_lock_call = true;
    report_lock_wait();
}

} // namespace pg_ha
