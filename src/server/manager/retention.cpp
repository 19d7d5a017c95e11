// SPDX-License-Identifier: PostgreSQL
//
// Physical slots for the other data nodes, on every data node: which, and where, the core says
// (src/core/retention.hpp); here they are made, moved and dropped, by the manager worker, once a second.
//
// Nobody streams through these slots.  The position that a member tells in its heartbeats moves its slot, on
// the primary as on the other standbys.  So a slot that is missing, or that an old walsender still occupies,
// never stands in the way of a stream, and no slot holds back vacuum by an xmin of somebody who is away.  On the primary,
// a slot also has the catalog_xmin of its member's heartbeats, which keeps only catalog rows.
//
// Must never end the worker: what PostgreSQL refuses (all slots in use, a full disk) becomes an alarm in
// ha_status, and is tried again.
#include "retention.hpp"

#include "archive.hpp"
#include "shared/backend.hpp"
#include "shared/compat.hpp"
#include "core/message.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "outer_slots.hpp"
#include "shared/logical_slots.hpp"
#include "shared/slots.hpp"
#include "shared/timeline_files.hpp"
#include "stream/failover_slots.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "replication/slot.h"
#include "replication/walreceiver.h"
#include "storage/lwlock.h"
#include "storage/spin.h"
#include "utils/memutils.h"
}

#include <cstdio>
#include <memory>
#include <span>
#include <sys/statvfs.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr uint64 pass_every_ns = UINT64CONST(1000000000);
constexpr uint64 mb = 1024 * 1024;
constexpr int slot_name_bytes = 32;

struct Work {
    bool standby = false;
    uint64 due = 0;
    uint32 changes = 0;         // SlotExchange
    XLogSegNo oldest_found = 0; // in pg_wal, when this process began
    MemoryContext memory = nullptr;
    RetentionRule rule;
    std::unique_ptr<Snapshot> snapshot = std::make_unique<Snapshot>();
    std::string alarm, failure;
};

// ---- what there is ---------------------------------------------------------------------------------------

void slot_name_of(uint64 member, char (*name)[slot_name_bytes]) {
    snprintf(*name, sizeof(*name), "pg_ha_%016llx", static_cast<unsigned long long>(member));
}

NodeId member_of_slot(const char *name) {
    unsigned long long id = 0;
    char again[slot_name_bytes];
    if (sscanf(name, "pg_ha_%16llx", &id) != 1)
        return NodeId::none;
    slot_name_of(id, &again);
    return strcmp(name, again) == 0 ? static_cast<NodeId>(id) : NodeId::none;
}

std::vector<HeldSlot> slots_here() {
    std::vector<HeldSlot> slots(static_cast<std::size_t>(max_replication_slots));
    HeldSlot *next = slots.data();
    guarded([&next] {
        LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
        for (int i = 0; i < max_replication_slots; i++) {
            ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
            if (!slot->in_use || !SlotIsPhysical(slot))
                continue;
            const NodeId member = member_of_slot(NameStr(slot->data.name));
            SpinLockAcquire(&slot->mutex);
            const XLogRecPtr lsn = slot->data.restart_lsn;
            if (strncmp(NameStr(slot->data.name), "pg_ha_", 6) == 0)
                never_idle(slot);
            SpinLockRelease(&slot->mutex);
            if (member != NodeId::none)
                *next++ = {member, static_cast<Lsn>(lsn)};
        }
        LWLockRelease(ReplicationSlotControlLock);
    });
    slots.resize(static_cast<std::size_t>(next - slots.data()));
    return slots;
}

// None of these calls raises: they read shared memory.
Position end_of_wal() {
    TimeLineID timeline = 0, received_timeline = 0;
    if (!RecoveryInProgress()) {
        const XLogRecPtr flushed = GetFlushRecPtr(&timeline);
        return {static_cast<Timeline>(timeline), static_cast<Lsn>(flushed)};
    }
    const XLogRecPtr received = GetWalRcvFlushRecPtr(nullptr, &received_timeline);
    const XLogRecPtr replayed = GetXLogReplayRecPtr(&timeline);
    if (received > replayed)
        return {static_cast<Timeline>(received_timeline), static_cast<Lsn>(received)};
    return {static_cast<Timeline>(timeline), static_cast<Lsn>(replayed)};
}

// PostgreSQL counts what it has removed, but only since its start.
Lsn oldest_wal(Work &work) {
    if (work.oldest_found == 0)
        work.oldest_found = first_segment_in_directory();
    const XLogSegNo removed = XLogGetLastRemovedSegno();
    const XLogSegNo first = Max(work.oldest_found, removed == 0 ? 0 : removed + 1);
    return static_cast<Lsn>(first * static_cast<uint64>(wal_segment_size));
}

uint64 free_bytes() {
    struct statvfs room;
    return statvfs(XLOGDIR, &room) == 0 ? static_cast<uint64>(room.f_bavail) * room.f_frsize : PG_UINT64_MAX / 4;
}

RetentionLimits limits(const Snapshot &snapshot) {
    const int32 size = snapshot.settings[setting_retention_size], time = snapshot.settings[setting_retention_time];
    const int32 size_mb = size == setting_not_set ? guc_retention_size_mb : size;
    const int32 time_s = time == setting_not_set ? guc_retention_time_s : time;
    RetentionLimits limits;
    limits.bytes = static_cast<uint64>(size_mb) * mb;
    if (max_slot_wal_keep_size_mb >= 0) // PostgreSQL keeps no more, whatever we want
        limits.bytes = Min(limits.bytes, static_cast<uint64>(max_slot_wal_keep_size_mb) * mb);
    if (time_s >= 0)
        limits.time = std::chrono::seconds(time_s);
    return limits;
}

RetainedMember member_from(const MemberRow &row) {
    RetainedMember member;
    member.id = static_cast<NodeId>(row.id);
    member.name = row.name;
    member.heard = strcmp(row.liveness, to_string(Liveness::unreachable)) != 0;
    member.present = member.heard && (row.streaming || row.is_primary);
    if (row.position_known && row.lsn != 0)
        member.position = Position{static_cast<Timeline>(row.timeline), static_cast<Lsn>(row.lsn)};
    return member;
}

// False: who the members are is not known yet.  On a server that belongs to no cluster (any more) there are none.
bool find_members(const Snapshot &snapshot, std::vector<RetainedMember> &members) {
    if (!shared->fence.is_armed())
        return true;
    bool self_found = false;
    for (int i = 0; i < snapshot.member_count; i++) {
        const MemberRow &row = snapshot.members[i];
        self_found = self_found || row.self;
        if (!row.self && strcmp(row.kind, "data") == 0)
            members.push_back(member_from(row));
    }
    return self_found && strcmp(snapshot.role, to_string(Role::joining)) != 0;
}

// ---- what is done ----------------------------------------------------------------------------------------

// An empty text: done.
std::string carry_out(const RetentionStep &step) {
    char name[slot_name_bytes];
    slot_name_of(raw(step.member), &name);
    return step.hold == Lsn::none ? drop_slot(name) : hold_slot(name, step.hold);
}

void tell(const std::string &text) {
    if (!post_manager_note("kept_wal", text.c_str()))
        ereport(LOG, (errmsg("pg_ha: %s", text.c_str())));
}

// The alarm: the first step that failed.
std::string carry_out_all(RetentionDecision &decision) {
    std::string alarm;
    for (const RetentionStep &step : decision.steps) {
        const std::string error = carry_out(step);
        if (error.empty() && !step.event.empty())
            tell(step.event);
        if (error.empty())
            continue;
        for (RetentionRow &row : decision.rows)
            if (row.id == step.member && step.hold != Lsn::none) {
                row.state = Retention::none;
                row.reason = error;
                if (alarm.empty())
                    alarm = "WAL cannot be kept for " + row.name + ": " + error + "; is max_replication_slots (" +
                            std::to_string(max_replication_slots) + ") enough?";
            }
        if (alarm.empty() && step.hold == Lsn::none)
            alarm = "a replication slot cannot be dropped: " + error;
    }
    return alarm;
}

void publish(const RetentionDecision &decision, const RetentionLimits &limits, const std::string &alarm) {
    SlotTable table;
    table.head = limits.time == Duration::max() ? -1 : static_cast<int32>(limits.time / std::chrono::seconds(1));
    for (const RetentionRow &row : decision.rows) {
        const bool kept = row.state == Retention::following || row.state == Retention::holding;
        SlotRow &out = table.rows.emplace_back();
        strlcpy(out.name, row.name.c_str(), sizeof(out.name));
        char name[slot_name_bytes];
        slot_name_of(raw(row.id), &name);
        strlcpy(out.slot_name, row.id == NodeId::none ? row.slot.c_str() : name, sizeof(out.slot_name));
        strlcpy(out.state, to_string(row.state), sizeof(out.state));
        out.lsn = kept ? raw(row.from) : 0;
        out.bytes = row.bytes;
        out.is_at_risk = row.is_at_risk;
        out.is_lost = row.is_lost;
        out.limit_bytes = row.limit_bytes;
        out.away_since_ns = row.away_since == never ? 0 : static_cast<uint64>(row.away_since.time_since_epoch().count());
        strlcpy(out.reason, row.reason.c_str(), sizeof(out.reason));
    }
    shared->slots.write(table);
    Text text = {};
    strlcpy(text, alarm.c_str(), sizeof(text));
    shared->slots_alarm.write(text);
}

// A former primary keeps the values until another primary is heard, because it may be elected again.
void keep_catalog_rows(const Snapshot &snapshot) {
    const bool standby = RecoveryInProgress();
    if (standby && heard_slots().head.primary == 0)
        return;
    guarded([&] {
        const TransactionId next = next_transaction();
        bool changed = false;
        for (const MemberRow &member : std::span(snapshot.members, static_cast<std::size_t>(snapshot.member_count))) {
            const TransactionId wanted = standby ? InvalidTransactionId : member.catalog_xmin;
            if (wanted == unknown_catalog_xmin || TransactionIdFollows(wanted, next))
                continue;
            char name[slot_name_bytes];
            slot_name_of(member.id, &name);
            for_each_slot([&](ReplicationSlot *slot) {
                if (slot->data.catalog_xmin == wanted || strcmp(NameStr(slot->data.name), name) != 0)
                    return;
                slot->effective_catalog_xmin = slot->data.catalog_xmin = wanted;
                slot->just_dirtied = slot->dirty = changed = true;
            });
        }
        if (changed)
            ReplicationSlotsComputeRequiredXmin(false);
    });
}

// The archive, and replication slots that others have made.
void keep_for_others(const Snapshot &snapshot, const RetentionSight &sight, RetentionDecision &decision,
                     std::string &alarm) {
    if (!shared->fence.is_armed() || is_follower()) { // no member, or no more
        keep_nothing_for_archive();
        return;
    }
    const ArchiveReport archive = keep_archive_whole(snapshot, sight);
    if (archive.row)
        decision.rows.push_back(*archive.row);
    if (!archive.event.empty())
        tell(archive.event);
    const OuterSlotReport outer = keep_outer_slots(snapshot, sight);
    decision.rows.insert(decision.rows.end(), outer.rows.begin(), outer.rows.end());
    for (const std::string &event : outer.events)
        tell(event);
    for (const std::string &more : {archive.alarm, outer.alarm})
        alarm += (alarm.empty() || more.empty() ? "" : "; ") + more;
}

// Left from a time with wal_level = logical: nobody moves it any more, so it would keep WAL for ever.
void drop_slot_of_subscribers() {
    if (!failover_slots_possible() && slot_position(confirmed_slot))
        (void)drop_slot(confirmed_slot); // if it cannot: at the next pass
}

void pass(Work &work) {
    RetentionSight sight;
    note_standby();
    drop_slot_of_subscribers();
    if (!read_snapshot(work.snapshot.get()) || !find_members(*work.snapshot, sight.members)) {
        work.due = 0; // this worker is woken when the server becomes a member
        return;
    }
    sight.slots = slots_here();
    sight.own = end_of_wal();
    sight.history = history_of(sight.own.timeline);
    sight.oldest = oldest_wal(work);
    sight.segment_bytes = static_cast<uint64>(wal_segment_size);
    sight.free_bytes = free_bytes();
    sight.limits = limits(*work.snapshot);
    sight.now = Instant{Duration{static_cast<Duration::rep>(boot_now_ns())}};
    RetentionDecision decision = work.rule.decide(sight);
    std::string alarm = carry_out_all(decision);
    keep_catalog_rows(*work.snapshot);
    keep_for_others(*work.snapshot, sight, decision, alarm);
    publish(decision, sight.limits, alarm);
    if (alarm != work.alarm && !alarm.empty())
        tell(alarm);
    work.alarm = alarm;
}

} // namespace

long keep_slots() {
    (void)run_cpp([] { // out of memory: at the next pass
        static Work work;
        const uint64 now = boot_now_ns();
        const bool standby = RecoveryInProgress();
        const uint32 changes = pg_atomic_read_u32(&shared->slot_exchange.changes);
        if (std::exchange(work.changes, changes) != changes)
            work.due = 0;
        if (std::exchange(work.standby, standby) == standby && now < work.due) // a new primary's archiver waits for a pass
            return;
        work.due = now + pass_every_ns;
        if (!work.memory)
            guarded([] { work.memory = AllocSetContextCreate(TopMemoryContext, "pg_ha slots", ALLOCSET_DEFAULT_SIZES); });
        MemoryContext before = MemoryContextSwitchTo(work.memory);
        const Failure inner = run_cpp([] { pass(work); });
        MemoryContextSwitchTo(before);
        MemoryContextReset(work.memory);
        if (inner.failed && work.failure != inner.text) // once per cause
            ereport(LOG, (errmsg("pg_ha: cannot keep slots for the other members: %s", inner.text)));
        work.failure = inner.failed ? inner.text : "";
    });
    return static_cast<long>(pass_every_ns / UINT64CONST(1000000));
}

} // namespace pg_ha
