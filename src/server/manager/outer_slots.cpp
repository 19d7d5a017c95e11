// SPDX-License-Identifier: PostgreSQL
//
// Slots of others live on the primary.  A physical one is carried along: the primary tells name and position, and every
// standby has a slot of that name there (src/core/outer_slots.hpp), so pg_receivewal or Barman go on with the next
// primary.
//
// From 17 on, standbys copy the logical ones (stream/slot_copies.cpp), and those of a former primary become copies. Before 17,
// one would keep WAL on a former primary.  So it is dropped there once another primary is heard, and people are told what was
// lost.  Not before: the same server may be elected again.
//
// From 16 on PostgreSQL decodes on standbys, too.  A slot there stays right through promotion and demotion: the catalog rows
// that it needs are there, or replay finds that the primary has removed them, and gives the slot up.  So whoever reads from this
// very server, whatever its role is, has some time to come back, and keeps the slot.
//
// Must never drop or move a slot on a primary, a physical one that is in use, or one that somebody has made on a standby.  The
// exception are copies that nobody renews any more: PostgreSQL lets nobody else drop them, and they would fill the disk.
// Another is a copy with a gap, at a promotion.
#include "outer_slots.hpp"

#include "shared/backend.hpp"
#include "shared/compat.hpp"
#include "core/outer_slots.hpp"
#include "core/short_text.hpp"
#include "shared/logical_slots.hpp"
#include "shared/marks.hpp"
#include "stream/failover_slots.hpp"
#include "shared/slots.hpp"
#include "probes/ignored_checks.hpp"
#include "slot_memory.hpp"
#include "stream/slot_copies.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "replication/slot.h"
#include "storage/spin.h"
#include "utils/builtins.h"
}

#include <algorithm>
#include <csignal>
#include <map>
#include <optional>
#include <span>
#include <utility>

namespace pg_ha {

namespace {

constexpr uint64 reader_decides_ns = UINT64CONST(20000000000);

// of_primary: they are from a time as a primary, so a standby may move and drop them.
void mark_outer_slots(bool standby, bool of_primary) {
    guarded([=] {
        bool marked = false;
        for_each_slot([&](ReplicationSlot *slot) {
            if (!is_of_user(slot->data))
                return;
            if (standby && SlotIsLogical(slot) && failover_slots_possible() && (of_primary || is_failover_slot(slot->data)))
                mark_for_failover(slot, true);
            if (standby && SlotIsPhysical(slot)) // whoever uses it does so on the primary
                never_idle(slot);
            if (of_primary && SlotIsPhysical(slot) && NameStr(slot->data.plugin)[0] == '\0') {
                namestrcpy(&slot->data.plugin, carried_mark);
                slot->just_dirtied = slot->dirty = marked = true;
            }
        });
        if (marked)
            save_slots();
    });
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

void add_name(std::string &names, const std::string &name) { names.append(names.empty() ? "" : ", ").append(name); }

// The voters that an election may promote now, and that have no finished copy.
std::string successors_without(const UserSlot &slot, const Snapshot &snapshot, const HeardSlots &heard) {
    std::string names;
    for (const MemberRow &member : std::span(snapshot.members, static_cast<std::size_t>(snapshot.member_count)))
        if (!member.self && member.voter && member.priority > 0 && strcmp(member.kind, "data") == 0 && strcmp(member.liveness, "unreachable") != 0 &&
            !(member.resources[Resource::apply_delay] > 0) && copy_on(member, slot, heard) != SlotCopy::finished)
            add_name(names, member.name);
    return names;
}

OwnSlots slots_of_primary(const std::vector<UserSlot> &slots, const HeardSlots &heard, const Snapshot &snapshot, const RetentionSight &sight,
                          OuterSlotReport &report) {
    static OwnSlots before; // no standby can have a physical slot that no heartbeat has named yet
    OwnSlots own = {{.is_primary = true, .synchronizes = failover_slots_possible()}};
    const bool accepts_logical_loss = std::ranges::count(check_names_in(guc_ignored_checks), "slots_at_risk") > 0;
    if (Text problem; std::ranges::any_of(slots, &UserSlot::is_logical) && shared->slot_exchange.problem.read(&problem))
        report.alarm = problem;
    std::string at_risk, lost;
    for (const UserSlot &slot : slots) {
        const auto from = static_cast<Lsn>(slot.data.restart_lsn);
        RetentionRow &row = report.rows.emplace_back(from == Lsn::none ? RetentionRow{} : outer_row(from, sight));
        row.slot = slot.name();
        const bool counts = slot.is_lasting() && (slot.is_logical() || has_note(before.rows, 0, SlotKind::physical, slot_key(slot.name())));
        const std::string without = counts ? successors_without(slot, snapshot, heard) : "";
        if (slot.is_logical()) {
            row.state = Retention::none;
            row.reason = !failover_slots_possible() || !counts ? "logical: it does not survive a failover"
                         : without.empty()                     ? "logical: it survives a failover"
                                                               : "logical: it does not survive a failover to " + without;
        } else if (!without.empty() && row.reason.empty()) {
            row.reason = "it does not survive a failover to " + without;
        }
        if (!without.empty()) {
            add_name(at_risk, row.slot);
            row.is_at_risk = !accepts_logical_loss || !slot.is_logical();
            own.head.at_risk_count += row.is_at_risk ? 1 : 0;
        }
        if (slot.is_lasting())
            own.rows.push_back(slot_note(slot.is_logical() ? SlotKind::logical : SlotKind::physical, slot.name(), slot.is_logical() ? 0 : raw(from)));
    }
    own.head.accepts_risk = accepts_logical_loss && own.head.at_risk_count == 0;
    for (const std::string &name : remember_as_primary(slots, heard)) {
        add_name(lost, name);
        own.head.lost_count++;
        own.rows.push_back(slot_note(SlotKind::lost, name.c_str()));
        report.rows.push_back({.name = "", .slot = name, .reason = "it was lost with a former primary", .is_lost = true});
    }
    strlcpy(own.head.at_risk, shortened(at_risk, sizeof(own.head.at_risk) - 1).c_str(), sizeof(own.head.at_risk));
    strlcpy(own.head.lost, shortened(lost, sizeof(own.head.lost) - 1).c_str(), sizeof(own.head.lost));
    return before = own;
}

// ---- on a standby ------------------------------------------------------------------------------------------------

bool primary_has_lost(const UserSlot &slot, const HeardSlots &heard) {
    const uint32 key = slot_key(slot.name());
    return has_note(heard.rows, heard.head.primary, SlotKind::remembered, key) && !has_note(heard.rows, heard.head.primary, SlotKind::logical, key);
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
    if (!end_consumer(user))
        return;
    for (int i = 0; i < tries && kill(user, 0) == 0; i++)
        pg_usleep(10000);
}

// False: it could not be done.
bool drop_logical(const UserSlot &slot, const char *why, OuterSlotReport &report) {
    end_user(slot.user);
    const std::string what = std::string("logical replication slot ") + NameStr(slot.data.name) + " (confirmed up to " +
                             to_string(static_cast<Lsn>(slot.data.confirmed_flush)) + ", plugin " +
                             NameStr(slot.data.plugin) + ", database " + database_name(slot.data.database) + ")";
    const std::string error = drop_slot(NameStr(slot.data.name));
    if (!error.empty())
        report.alarm = "cannot drop " + what + ": " + error;
    else
        report.events.push_back("drops " + what + ": " + why);
    return error.empty();
}

// The logical slots that are from this server's time as primary.
struct Former {
    bool used;
    uint64 since_ns; // it is so, or not; 0: it has not been looked at since a primary is heard
};
std::map<std::string, Former> former;

void find_former(const std::vector<UserSlot> &slots) {
    for (const UserSlot &slot : slots)
        if (slot.is_logical() && !is_copy(slot.data))
            former[NameStr(slot.data.name)] = {slot.user != 0, 0};
}

// What somebody makes later under the same name is another one.
void forget_dropped(const std::vector<UserSlot> &slots) {
    std::erase_if(former, [&slots](const auto &known) {
        return std::ranges::none_of(slots, [&](const UserSlot &slot) { return known.first == NameStr(slot.data.name) && slot.is_logical() && !is_copy(slot.data); });
    });
}

// A reader that looks in at this server on its way to the new primary does not stay, and one that does may still be on its way.
std::optional<bool> has_its_reader(const UserSlot &slot, Former &known) {
    if (const bool used = slot.user != 0; used != known.used || known.since_ns == 0)
        known = {used, boot_now_ns()};
    if (boot_now_ns() - known.since_ns < reader_decides_ns)
        return std::nullopt;
    return known.used;
}

// False: it has to be looked at again.
bool deal_with_logical(const UserSlot &slot, const HeardSlots &heard, const RetentionSight &sight, OuterSlotReport &report) {
    const bool copy = is_copy(slot.data);
    const auto known = former.find(NameStr(slot.data.name));
    bool decided = true;
    if (!standbys_decode || (copy && !failover_slots_possible()))
        return drop_logical(slot, "this server is no longer the primary", report);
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
    const bool is_renewed = !primary_has_lost(slot, heard) && (report.alarm.empty() || pg_atomic_read_u32(&shared->slot_exchange.digest) != 0);
    if (copy && !is_renewed && row.state == Retention::dropped)
        return drop_logical(slot, "this copy is not renewed, and keeps too much WAL", report);
    row.slot = NameStr(slot.data.name);
    row.state = from == Lsn::none ? Retention::none : Retention::following;
    row.from = from;
    row.reason = copy ? "logical: a copy of the primary's" : "logical: this server's own";
    report.rows.push_back(std::move(row));
    return decided;
}

// The physical slots here that lack WAL which the primary's slot still keeps.
SlotNames slots_with_gap;

// Such a copy would pass for the slot, and its loss would go unreported.
void drop_copies_with_gap(OuterSlotReport &report) {
    for (const UserSlot &slot : user_slots()) {
        if (!slots_with_gap.contains(slot.name()) || strcmp(NameStr(slot.data.plugin), carried_mark) != 0)
            continue;
        end_user(slot.user);
        const std::string error = drop_slot(slot.name()), what = std::string("replication slot ") + slot.name();
        report.events.push_back(error.empty() ? "drops " + what + ": this server lacks WAL that its consumer needs"
                                              : "cannot drop " + what + ", which lacks WAL: " + error);
    }
    slots_with_gap.clear();
}

// A slot that the primary has lost stays where it is.
void follow_primary(const HeardSlots &heard, const std::vector<UserSlot> &slots, const RetentionSight &sight,
                    OuterSlotReport &report) {
    std::vector<OuterSlot> wanted;
    for (const SlotNote &note : heard.rows)
        if (note.member == heard.head.primary && note.kind == SlotKind::physical)
            wanted.push_back({note.name.data(), static_cast<Lsn>(note.lsn)});
    for (const UserSlot &slot : slots)
        if (primary_has_lost(slot, heard))
            wanted.push_back({slot.name(), static_cast<Lsn>(slot.data.restart_lsn)});
    std::vector<SlotHere> here;
    for (const UserSlot &slot : slots)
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
    slots_with_gap.clear();
    for (const RetentionRow &row : decision.rows)
        if (row.state == Retention::dropped)
            slots_with_gap.insert(row.slot);
    report.rows.insert(report.rows.end(), decision.rows.begin(), decision.rows.end());
}

// The primary keeps catalog rows for a voter's copies, and for a standby's own slots if hot_standby_feedback is on.
uint32 needed_catalog_xmin() {
    TransactionId oldest = InvalidTransactionId;
    guarded([&oldest] {
        for_each_slot([&oldest](const ReplicationSlot *slot) {
            const TransactionId own = slot->effective_catalog_xmin;
            const bool counts = is_copy(slot->data) ? guc_voter && makes_slot_copies() : hot_standby_feedback;
            if (counts && TransactionIdIsNormal(own) && !is_invalidated(slot->data) && (SlotIsLogical(slot) || is_of_user(slot->data)))
                oldest = TransactionIdOlder(oldest, own);
        });
    });
    return oldest;
}

OwnSlots slots_of_standby(const std::vector<UserSlot> &slots, const HeardSlots &heard) {
    OwnSlots own = {{.synchronizes = makes_slot_copies(), .catalog_xmin = needed_catalog_xmin()}};
    for (const UserSlot &slot : slots)
        if (slot.is_lasting() && (slot.is_logical() ? is_copy(slot.data) : !slots_with_gap.contains(slot.name())))
            own.rows.push_back(slot_note(SlotKind::copy, slot.name()));
    for (const std::string &name : remember_as_standby(slots, heard))
        own.rows.push_back(slot_note(SlotKind::remembered, name.c_str()));
    return own;
}

void slots_dealt_with() {
    guarded([] { clear_mark(slots_mark); });
    pg_atomic_write_u32(&shared->slots_of_primary, 0);
}

void keep_slots_of_standby(const HeardSlots &heard, const RetentionSight &sight, OuterSlotReport &report) {
    std::vector<UserSlot> slots = user_slots();
    release_conflict_slot();
    forget_dropped(slots);
    if (Text problem; shared->slot_exchange.problem.read(&problem))
        report.alarm = problem;
    bool done = true;
    for (const UserSlot &slot : slots)
        if (slot.is_logical())
            done = deal_with_logical(slot, heard, sight, report) && done;
    std::erase_if(slots, [](const UserSlot &slot) { return slot.is_logical(); });
    follow_primary(heard, slots, sight, report);
    if (done && pg_atomic_read_u32(&shared->slots_of_primary) != 0)
        slots_dealt_with();
}

} // namespace

OuterSlotReport keep_outer_slots(const Snapshot &snapshot, const RetentionSight &sight) {
    OuterSlotReport report;
    const bool standby = RecoveryInProgress(), of_primary = pg_atomic_read_u32(&shared->slots_of_primary) != 0;
    static bool looked_before = false; // in this process: what comes later is not from a time as a primary
    if (!standby && !slots_with_gap.empty())
        drop_copies_with_gap(report);
    mark_outer_slots(standby, !standby || (of_primary && !looked_before));
    if (!std::exchange(looked_before, true) && standby && of_primary)
        find_former(user_slots());
    const HeardSlots heard = heard_slots();
    if (!standby && of_primary)
        slots_dealt_with(); // the next start sees for itself that it was a primary
    if (standby && heard.head.primary != 0)
        keep_slots_of_standby(heard, sight, report);
    shared->slot_exchange.own.write(standby ? slots_of_standby(user_slots(), heard) : slots_of_primary(user_slots(), heard, snapshot, sight, report));
    return report;
}

} // namespace pg_ha
