// SPDX-License-Identifier: PostgreSQL
//
// Slots of others live on the primary.  A physical one is carried along: the primary tells name and position, and every
// standby has a slot of that name there (src/core/outer_slots.hpp), so pg_receivewal or Barman go on with the next
// primary.
//
// A logical one would keep WAL on a former primary, and hold back vacuum on the new one.  So it is dropped there once another
// primary is heard, and people are told what was lost.  Not before: the same server may be elected again.
//
// From 16 on PostgreSQL decodes on standbys, too.  A slot there stays right through promotion and demotion: the catalog rows
// that it needs are there, or replay finds that the primary has removed them, and gives the slot up.  So whoever reads from this
// very server, whatever its role is, has some time to come back, and keeps the slot.  From 17 on PostgreSQL copies
// those that are made for it (failover_slots.cpp), and needs the name at once.
//
// Must never drop or move a slot on a primary, a physical one that is in use, or one that somebody has made on a standby.  The
// exception are copies that nobody renews any more: PostgreSQL lets nobody else drop them, and they would fill the disk.
#include "outer_slots.hpp"

#include "shared/backend.hpp"
#include "shared/compat.hpp"
#include "core/outer_slots.hpp"
#include "core/short_text.hpp"
#include "shared/logical_slots.hpp"
#include "shared/marks.hpp"
#include "stream/failover_slots.hpp"
#include "shared/slots.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "replication/slot.h"
#include "storage/lwlock.h"
#include "storage/spin.h"
#include "utils/builtins.h"
}

#include <algorithm>
#include <csignal>
#include <map>
#include <optional>
#include <span>

namespace pg_ha {

namespace {

constexpr uint64 reader_decides_ns = UINT64CONST(20000000000);
constexpr int copier_missing_max = 40, copier_missing_alarm = 30; // looks
constexpr char conflict_slot[] = "pg_conflict_detection";

struct Found {
    ReplicationSlotPersistentData data;
    pid_t user; // 0: nobody uses it
};

bool is_outer(const ReplicationSlotPersistentData &data) {
    return data.persistency == RS_PERSISTENT && strncmp(NameStr(data.name), "pg_ha_", 6) != 0 &&
           strcmp(NameStr(data.name), conflict_slot) != 0; // PostgreSQL's own, from 19 on: each primary makes it anew
}

// mark: the physical ones are from a time as a primary, so a standby may move and drop them.
std::vector<Found> find_outer_slots(bool mark) {
    std::vector<Found> slots(static_cast<std::size_t>(max_replication_slots));
    Found *next = slots.data();
    guarded([&next, mark] {
        bool marked = false;
        LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
        for (int i = 0; i < max_replication_slots; i++) {
            ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
            if (!slot->in_use || !is_outer(slot->data))
                continue;
            SpinLockAcquire(&slot->mutex);
            if (mark)
                forget_that_copied(slot);
            if (RecoveryInProgress() && SlotIsPhysical(slot)) // whoever uses it does so on the primary
                never_idle(slot);
            if (mark && SlotIsPhysical(slot) && NameStr(slot->data.plugin)[0] == '\0') {
                namestrcpy(&slot->data.plugin, carried_mark);
                slot->just_dirtied = slot->dirty = marked = true;
            }
            *next++ = {slot->data, user_of(slot)};
            SpinLockRelease(&slot->mutex);
        }
        LWLockRelease(ReplicationSlotControlLock);
        if (marked)
            save_slots();
    });
    slots.resize(static_cast<std::size_t>(next - slots.data()));
    return slots;
}

bool is_logical(const Found &slot) {
    return slot.data.database != InvalidOid;
}

std::string database_name(Oid database) {
    char name[NAMEDATALEN] = "";
    guarded([&name, database] {
        MemoryContext before = CurrentMemoryContext;
        StartTransactionCommand();
        if (const char *found = get_database_name(database))
            strlcpy(name, found, sizeof(name));
        CommitTransactionCommand();
        MemoryContextSwitchTo(before);
    });
    return name;
}

// ---- on a primary ------------------------------------------------------------------------------------------------

// The voters that have no finished copy.  Such a copy needs several records of the running transactions, which the slot's
// consumer has read.
std::string successors_without(const Found &slot, const Snapshot &snapshot, bool &needs_record) {
    std::string names;
    for (const MemberRow &member : std::span(snapshot.members, static_cast<std::size_t>(snapshot.member_count))) {
        const SlotCopy copy = member.self || strcmp(member.kind, "data") != 0 ? SlotCopy::finished : copy_on(member, slot.data);
        if (copy != SlotCopy::finished && member.voter)
            names.append(names.empty() ? "" : ", ").append(member.name);
        needs_record = needs_record || (copy == SlotCopy::under_way && member.streaming && slot.user != 0);
    }
    return names;
}

// Returns the names of the logical slots that a failover may lose.
std::string tell_slots(const std::vector<Found> &slots, const Snapshot &snapshot, const RetentionSight &sight, OuterSlotReport &report) {
    static bool warned = false;
    OuterSlotTable table;
    memset(&table, 0, sizeof(table));
    table.known = true;
    std::string logical, at_risk;
    bool needs_record = false;
    for (const Found &slot : slots) {
        const auto from = static_cast<Lsn>(slot.data.restart_lsn);
        RetentionRow row = from == Lsn::none ? RetentionRow{} : outer_row(from, sight);
        row.slot = NameStr(slot.data.name);
        if (is_logical(slot)) {
            row.state = Retention::none;
            const bool copied = is_failover_slot(slot.data) && slots_are_copied();
            const std::string without = is_lasting_logical(slot.data) ? successors_without(slot, snapshot, needs_record) : "";
            row.reason = !copied           ? "logical: it does not survive a failover"
                         : without.empty() ? "logical: it survives a failover to a standby that has synchronized it"
                                           : "logical: it does not survive a failover to " + without;
            if (!copied && is_lasting_logical(slot.data))
                logical += (logical.empty() ? "" : ", ") + row.slot;
            if (!without.empty())
                at_risk += (at_risk.empty() ? "" : ", ") + row.slot;
        } else if (table.count == ha_outer_slots_max) {
            row.state = Retention::none;
            row.reason = "no standby has it: there are more than " + std::to_string(ha_outer_slots_max) + " slots";
        } else {
            OuterSlotRow *out = &table.rows[table.count++];
            strlcpy(out->name, NameStr(slot.data.name), sizeof(out->name));
            out->lsn = slot.data.restart_lsn;
        }
        report.rows.push_back(std::move(row));
    }
    shared->outer_slots.write(table);
    if (!logical.empty() && !warned)
        report.events.push_back("logical replication slots do not survive a failover: " + logical);
    warned = !logical.empty();
    if (needs_record && strcmp(snapshot.role, "primary") == 0 && !snapshot.handing_over)
        guarded([] { log_standby_snapshot(); });
    return at_risk;
}

// ---- on a standby ------------------------------------------------------------------------------------------------

bool primary_is_heard(const Snapshot &snapshot) {
    return std::any_of(snapshot.members, snapshot.members + snapshot.member_count, [](const MemberRow &row) {
        return row.is_primary && !row.self && !row.in_recovery && strcmp(row.liveness, "alive") == 0;
    });
}

// Only the launcher of a primary advances or drops this slot. On a former primary, its xmin would stop vacuum on the new
// one, through hot_standby_feedback. After a promotion, the launcher sets xmin again.
void release_conflict_slot() {
    guarded([] {
        ReplicationSlot *slot = has_conflict_slot ? SearchNamedReplicationSlot(conflict_slot, true) : nullptr;
        if (slot == nullptr || !TransactionIdIsValid(slot->data.xmin))
            return;
        SpinLockAcquire(&slot->mutex);
        slot->effective_xmin = slot->data.xmin = InvalidTransactionId;
        slot->just_dirtied = slot->dirty = true;
        SpinLockRelease(&slot->mutex);
        ReplicationSlotsComputeRequiredXmin(false);
        save_slots();
    });
}

// PostgreSQL drops no slot that is in use.  From 16 on a subscriber that finds this server again can use it here.
void end_user(pid_t user) {
    constexpr int tries = 100;
    if (user == 0 || kill(user, SIGTERM) != 0)
        return;
    for (int i = 0; i < tries && kill(user, 0) == 0; i++)
        pg_usleep(10000);
}

// False: it could not be done.
bool drop_logical(const Found &slot, const char *why, OuterSlotReport &report) {
    end_user(slot.user);
    const std::string what = std::string("logical replication slot ") + NameStr(slot.data.name) + " (confirmed up to " +
                             to_string(static_cast<Lsn>(slot.data.confirmed_flush)) + ", plugin " +
                             NameStr(slot.data.plugin) + ", database " + database_name(slot.data.database) + ")";
    if (const std::string error = drop_slot(NameStr(slot.data.name)); !error.empty())
        report.alarm = "cannot drop " + what + ": " + error;
    else
        report.events.push_back("drops " + what + ": " + why);
    return report.alarm.empty();
}

// The logical slots that are from this server's time as primary.
struct Former {
    bool used;
    uint64 since_ns; // it is so, or not; 0: it has not been looked at since a primary is heard
};
std::map<std::string, Former> former;

void find_former(const std::vector<Found> &slots) {
    for (const Found &slot : slots)
        if (is_logical(slot) && !is_copy(slot.data))
            former[NameStr(slot.data.name)] = {slot.user != 0, 0};
}

// What somebody makes later under the same name is another one.
void forget_dropped(const std::vector<Found> &slots) {
    std::erase_if(former, [&slots](const auto &known) {
        return std::ranges::none_of(slots, [&](const Found &slot) { return known.first == NameStr(slot.data.name) && is_logical(slot) && !is_copy(slot.data); });
    });
}

// A reader that looks in at this server on its way to the new primary does not stay, and one that does may still be on its way.
std::optional<bool> has_its_reader(const Found &slot, Former &known) {
    if (const bool used = slot.user != 0; used != known.used || known.since_ns == 0)
        known = {used, boot_now_ns()};
    if (boot_now_ns() - known.since_ns < reader_decides_ns)
        return std::nullopt;
    return known.used;
}

// False: it has to be looked at again.
bool deal_with_logical(const Found &slot, const RetentionSight &sight, OuterSlotReport &report) {
    const bool copy = is_copy(slot.data), for_failover = is_failover_slot(slot.data);
    const auto known = former.find(NameStr(slot.data.name));
    bool decided = true;
    if (!standbys_decode || (known != former.end() && for_failover))
        return drop_logical(slot, for_failover && slots_are_copied() ? "it is synchronized again if the primary has it" : "this server is no longer the primary", report);
    if (known != former.end()) {
        const std::optional<bool> stays = has_its_reader(slot, known->second);
        if (stays == false)
            return drop_logical(slot, "this server is no longer the primary", report);
        decided = stays.has_value();
        if (decided)
            former.erase(known);
    }
    const auto from = static_cast<Lsn>(slot.data.restart_lsn); // none: PostgreSQL has given it up
    RetentionRow row = from == Lsn::none ? RetentionRow{} : outer_row(from, sight);
    if (copy && !slots_are_copied() && row.state == Retention::dropped)
        return drop_logical(slot, "this copy keeps too much WAL, and sync_replication_slots is off", report);
    row.slot = NameStr(slot.data.name);
    row.state = from == Lsn::none ? Retention::none : Retention::following;
    row.from = from;
    row.reason = copy ? "logical: a copy of the primary's" : "logical: this server's own";
    report.rows.push_back(std::move(row));
    return decided;
}

// PostgreSQL's worker ends at its first error, and is started again every 10 s.  It may be met in between.
bool copier_is_missing() {
    static int missing = 0;
    const bool there = !slots_are_copied() || pg_atomic_read_u32(&shared->slot_copier) != 0;
    missing = there ? std::max(missing - copier_missing_max / 4, 0) : std::min(missing + 1, copier_missing_max);
    return missing >= copier_missing_alarm;
}

void follow_primary(const OuterSlotTable &primary, const std::vector<Found> &slots, const RetentionSight &sight,
                    OuterSlotReport &report) {
    std::vector<OuterSlot> wanted;
    for (int i = 0; i < primary.count; i++)
        wanted.push_back({primary.rows[i].name, static_cast<Lsn>(primary.rows[i].lsn)});
    std::vector<SlotHere> here;
    for (const Found &slot : slots)
        here.push_back({NameStr(slot.data.name), static_cast<Lsn>(slot.data.restart_lsn),
                        is_invalidated(slot.data),
                        strcmp(NameStr(slot.data.plugin), carried_mark) == 0, slot.user != 0,
                        TransactionIdIsValid(slot.data.xmin) || TransactionIdIsValid(slot.data.catalog_xmin)});
    OuterDecision decision = carry_slots(wanted, here, sight);
    for (const OuterStep &step : decision.steps) {
        const std::string error = step.drop ? drop_slot(step.name.c_str()) : carry_slot(step.name.c_str(), step.hold);
        if (!error.empty())
            report.alarm = "replication slot " + step.name + " would not survive a failover to this server: " + error;
        else if (!step.event.empty())
            report.events.push_back(step.event);
    }
    report.rows.insert(report.rows.end(), decision.rows.begin(), decision.rows.end());
}

// The lowest keys, so that all members leave out the same slots if there are too many.
SlotKeys keys_of(const std::vector<Found> &slots, bool (*is_wanted)(const ReplicationSlotPersistentData &)) {
    std::vector<uint32> all;
    for (const Found &slot : slots)
        if (is_lasting_logical(slot.data) && is_wanted(slot.data))
            all.push_back(slot_key(slot.data));
    SlotKeys lowest = {};
    lowest.count = static_cast<int32>(std::ranges::partial_sort_copy(all, lowest.keys).out - lowest.keys);
    return lowest;
}

void publish_logical(const std::vector<Found> &slots, bool standby, const std::string &at_risk) {
    LogicalSlotTable table = {};
    (standby ? table.copies : table.for_failover) = keys_of(slots, standby ? is_copy : is_failover_slot);
    strlcpy(table.at_risk, shortened(at_risk, sizeof(table.at_risk) - 1).c_str(), sizeof(table.at_risk));
    table.synchronizes = slots_are_copied();
    shared->logical_slots.write(table);
}

void slots_dealt_with() {
    guarded([] { clear_mark(slots_mark); });
    pg_atomic_write_u32(&shared->slots_of_primary, 0);
}

} // namespace

OuterSlotReport keep_outer_slots(const Snapshot &snapshot, const RetentionSight &sight) {
    OuterSlotReport report;
    const bool standby = RecoveryInProgress(), of_primary = pg_atomic_read_u32(&shared->slots_of_primary) != 0;
    static bool looked_before = false; // in this process: what comes later is not from a time as a primary
    std::vector<Found> slots = find_outer_slots(!standby || (of_primary && !looked_before));
    if (standby && of_primary && !looked_before)
        find_former(slots);
    looked_before = true;
    if (!standby) {
        if (of_primary)
            slots_dealt_with(); // the next start sees for itself that it was a primary
        publish_logical(slots, false, tell_slots(slots, snapshot, sight, report));
        return report;
    }
    publish_logical(slots, true, "");
    if (!primary_is_heard(snapshot))
        return report;
    release_conflict_slot();
    forget_dropped(slots);
    bool done = true;
    for (const Found &slot : slots)
        if (is_logical(slot))
            done = deal_with_logical(slot, sight, report) && done;
    std::erase_if(slots, is_logical);
    if (snapshot.outer_slots.known)
        follow_primary(snapshot.outer_slots, slots, sight, report);
    if (done && of_primary)
        slots_dealt_with();
    if (report.alarm.empty() && copier_is_missing())
        report.alarm = "PostgreSQL does not synchronize logical slots from the primary: see the server log";
    return report;
}

} // namespace pg_ha
