// SPDX-License-Identifier: PostgreSQL
//
// The request travels in the heartbeats (node/checkpoints.cpp). No object here has a destructor.
#include "switchover_preparation.hpp"

#include "orders.hpp"
#include "shared/compat.hpp"
#include "shared/control_file.hpp"
#include "shared/errcodes.hpp"
#include "shared/guc.hpp"
#include "shared/logical_slots.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "lib/stringinfo.h"
#include "postmaster/bgwriter.h"
#include "storage/proc.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

constexpr int checkpoint_wait_ms = 30000;
constexpr int checkpoint_replay_wait_ms = 5000;
constexpr int checkpoint_notice_ms = 2000;
constexpr uint64 preparation_lifetime_ns = 1000000000; // so a canceled caller leaves no request behind

// Null if waiting for the successor makes no sense.
const MemberRow *successor_to_prepare(const Snapshot *snapshot, const char *name) {
    const MemberRow *self = snapshot->valid ? member_called(snapshot, snapshot->node_name) : nullptr;
    if (self == nullptr || strcmp(snapshot->role, "primary") != 0 || (self->has_verdict && !self->can_serve))
        return nullptr;
    const MemberRow *successor = member_called(snapshot, name);
    return successor != nullptr && successor->has_verdict && successor->can_be_promoted ? successor : nullptr;
}

// The switchover itself keeps half of the caller's statement_timeout.
bool statement_is_half_over(TimestampTz now) {
    return StatementTimeout > 0 &&
           TimestampDifferenceExceeds(GetCurrentStatementStartTimestamp(), now, StatementTimeout / 2);
}

template <class IsDone> bool wait_in_preparation(const char *name, const char *what, int timeout_ms, IsDone is_done) {
    const TimestampTz since = GetCurrentTimestamp();
    for (bool has_announced = false;; pause_briefly()) {
        Snapshot *snapshot = look_at_snapshot();
        const MemberRow *successor = successor_to_prepare(snapshot, name);
        const TimestampTz now = GetCurrentTimestamp();
        if (successor == nullptr || TimestampDifferenceExceeds(since, now, timeout_ms) || statement_is_half_over(now))
            return false;
        if (is_done(*successor))
            return true;
        pg_atomic_write_u64(&session_table->prepared_successor, successor->id);
        pg_atomic_write_u64(&session_table->prepare_until_ns, boot_now_ns() + preparation_lifetime_ns);
        pfree(snapshot);
        if (TimestampDifferenceExceeds(since, now, checkpoint_notice_ms) && !std::exchange(has_announced, true))
            ereport(NOTICE, (errmsg("the switchover to %s waits for %s", name, what),
                             errdetail("Clients continue to write meanwhile.")));
    }
}

// Passes each slot that a switchover can lose to `visit`, which runs under a lock.
template <class Visit> void for_each_logical_slot(Visit visit) {
    LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
    for (int i = 0; i < max_replication_slots; i++) {
        ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
        if (!slot->in_use)
            continue;
        SpinLockAcquire(&slot->mutex);
        const ReplicationSlotPersistentData data = slot->data;
        SpinLockRelease(&slot->mutex);
        if (is_lasting_logical(data))
            visit(data);
    }
    LWLockRelease(ReplicationSlotControlLock);
}

} // namespace

bool copy_slots_before_switchover(const char *successor) {
    bool has_slots = false;
    const auto has_copies = [&has_slots](const MemberRow &member) {
        bool is_under_way = false;
        for_each_logical_slot([&](const ReplicationSlotPersistentData &slot) {
            has_slots = true;
            is_under_way = is_under_way || copy_on(member, slot) == SlotCopy::under_way;
        });
        return !is_under_way;
    };
    wait_in_preparation(successor, "its copies of logical replication slots", guc_slot_copy_timeout_ms, has_copies);
    return has_slots;
}

const char *slots_missing_on(const char *successor) {
    const MemberRow *member = member_called(look_at_snapshot(), successor);
    StringInfoData names;
    initStringInfo(&names);
    for_each_logical_slot([&](const ReplicationSlotPersistentData &slot) {
        if (member == nullptr || copy_on(*member, slot) != SlotCopy::finished)
            appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", NameStr(slot.name));
    });
    return names.data;
}

void report_lost_slots(const char *names) {
    if (names[0] != '\0')
        ereport(guc_refuse_slot_loss ? ERROR : WARNING,
                (errcode(errcode_slots_lost), errmsg("the switchover loses these logical replication slots: %s", names),
                 errdetail("A successor has no finished copy. Each consumer needs a new slot, and misses changes."),
                 errhint("Only failover slots are copied, from PostgreSQL 17 on. See docs/replication-slots.md.")));
}

bool checkpoint_before_switchover(const char *successor) {
    const MemberRow *before = successor_to_prepare(look_at_snapshot(), successor);
    if (before == nullptr)
        return false;
    const bool takes_requests = before->checkpoint_redo != InvalidXLogRecPtr; // since release 1.5
    if (checkpoint_is_cheap(takes_requests ? before->checkpoint_redo : checkpoint_redo()))
        return false;
    const XLogRecPtr start = GetXLogInsertRecPtr();
    RequestCheckpoint(CHECKPOINT_FAST | CHECKPOINT_FORCE);
    const auto has_checkpoint = [start](const MemberRow &) { return checkpoint_redo() >= start; };
    if (!wait_in_preparation(successor, "a checkpoint", checkpoint_wait_ms, has_checkpoint) || !takes_requests)
        return false;
    const XLogRecPtr record = shared_control_file()->checkPoint;
    const auto has_replayed = [record](const MemberRow &member) { return member.replayed_lsn > record; };
    const auto has_restartpoint = [start](const MemberRow &member) { return member.checkpoint_redo >= start; };
    return wait_in_preparation(successor, "its replay", checkpoint_replay_wait_ms, has_replayed) &&
           wait_in_preparation(successor, "its restartpoint", checkpoint_wait_ms, has_restartpoint);
}

} // namespace pg_ha
