// SPDX-License-Identifier: PostgreSQL
//
// The request travels in the heartbeats (node/checkpoints.cpp). Objects with a destructor exist only inside
// raise_on_failure().
#include "switchover_preparation.hpp"

#include "cache/warmer.hpp"
#include "config/server.hpp"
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
#include "libpq/libpq.h"
#include "postmaster/bgwriter.h"
#include "storage/proc.h"
#include "storage/spin.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <csignal>
#include <span>
#include <utility>

namespace pg_ha {

namespace {

constexpr int checkpoint_wait_ms = 30000;
constexpr int checkpoint_replay_wait_ms = 5000;
constexpr int checkpoint_notice_ms = 2000;
constexpr int snapshot_naps_max = 100;
constexpr int slot_lists_wait_ms = 3000;
constexpr int consumers_wait_ms = 1000;
constexpr int exact_copies_wait_ms = 500;
constexpr int warming_stall_ms = 15000;
constexpr int warming_notice_ms = 5000;
constexpr double warm_enough = 0.99;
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
bool statement_has_taken(TimestampTz now, double share = 0.5) {
    return StatementTimeout > 0 && TimestampDifferenceExceeds(GetCurrentStatementStartTimestamp(), now,
                                                              static_cast<int>(StatementTimeout * share));
}

template <class IsDone> bool wait_in_preparation(const char *name, const char *what, int timeout_ms, IsDone is_done) {
    const TimestampTz since = GetCurrentTimestamp();
    for (bool has_announced = false;; pause_briefly()) {
        Snapshot *snapshot = look_at_snapshot();
        const MemberRow *successor = successor_to_prepare(snapshot, name);
        const TimestampTz now = GetCurrentTimestamp();
        if (successor == nullptr || TimestampDifferenceExceeds(since, now, timeout_ms) || statement_has_taken(now))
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

// A copy that has not been renewed since this record may be that of an earlier slot with the same name.
XLogRecPtr switchover_record = InvalidXLogRecPtr;

bool is_stale(const MemberRow &member) {
    return member.synchronizes_slots && member.has_slot_digest && member.slots_copied_at < switchover_record;
}

// Passes each slot that a switchover can lose to `visit`, with the state of its copy on the member.
template <class Visit> void for_each_copy(const MemberRow &member, Visit visit) {
    config::raise_on_failure([&] {
        const HeardSlots heard = heard_slots();
        for (const UserSlot &slot : user_slots())
            if (slot.is_lasting())
                visit(slot, is_stale(member) && slot.is_logical() ? SlotCopy::under_way : copy_on(member, slot, heard));
    });
}

// Most copies take a moment. A member that still remembers a dropped slot would make the successor report it as lost.
bool lists_are_current(const MemberRow &successor) {
    bool is_current = true;
    for_each_copy(successor, [&is_current](const UserSlot &slot, SlotCopy copy) {
        is_current = is_current && (copy == SlotCopy::finished || (slot.is_logical() && copy == SlotCopy::none));
    });
    config::raise_on_failure([&] {
        std::vector<uint32> keys;
        const HeardSlots heard = heard_slots();
        for (const UserSlot &slot : user_slots())
            if (slot.is_lasting())
                keys.push_back(slot_key(slot.name()));
        const OwnSlots own = own_slots();
        for (const SlotNote &note : own.rows)
            if (note.kind == SlotKind::lost)
                keys.push_back(note.key);
        for (const std::vector<SlotNote> *notes : {&own.rows, &heard.rows})
            for (const SlotNote &note : *notes)
                if (note.kind != SlotKind::copy && std::ranges::count(keys, note.key) == 0)
                    is_current = false;
    });
    return is_current;
}

// Passes each WAL sender that streams a logical slot to `visit`, with what its consumer has not confirmed.
template <class Visit> void for_each_stream(Visit visit) {
    config::raise_on_failure([&] {
        for (const UserSlot &slot : user_slots())
            for (WalSnd &sender : std::span(WalSndCtl->walsnds, static_cast<std::size_t>(max_wal_senders))) {
                SpinLockAcquire(&sender.mutex);
                const bool streams = slot.user != 0 && sender.pid == slot.user && sender.state != WALSNDSTATE_STARTUP;
                const XLogRecPtr sent = sender.sentPtr;
                SpinLockRelease(&sender.mutex);
                if (streams && slot.is_logical())
                    visit(slot.user, sent > slot.data.confirmed_flush);
            }
    });
}

bool has_user_slots() {
    bool has_slots = false;
    for_each_slot([&has_slots](const ReplicationSlot *slot) { has_slots = has_slots || is_of_user(slot->data); });
    return has_slots;
}

bool is_not_ready_yet(const char *successor) {
    Snapshot *snapshot = look_at_snapshot();
    const MemberRow *member = member_called(snapshot, successor);
    const bool is_late = member != nullptr && !member->can_be_promoted;
    pfree(snapshot);
    return is_late;
}

// A standby that warms its cache has no ratio until its first measurement.
bool is_warming(const MemberRow &member) {
    const double ratio = member.resources[Resource::cache_warm], pending = member.resources[Resource::cache_pending];
    return std::isnan(ratio) ? !std::isnan(pending) : pending > 0 && ratio < warm_enough;
}

// With WARNING, the wait has ended.
void report_warmth(int level, const MemberRow &successor) {
    const double ratio = successor.resources[Resource::cache_warm];
    ereport(level,
            (level == WARNING ? errmsg("the switchover no longer waits for the cache of %s", successor.name)
                              : errmsg("the switchover waits for the cache of %s", successor.name),
             std::isnan(ratio) ? errdetail("It has not measured its cache yet.")
                               : errdetail("It has %.0f %% of the working set, and %.0f MB left to read.", ratio * 100,
                                           successor.resources[Resource::cache_pending] / (1 << 20)),
             level == WARNING ? errhint("Queries may be slow until it has read their data.")
                              : errhint("To switch over at once, cancel and SET pg_ha.warm_timeout = 0, or add "
                                        "--accept-cold-cache to pg_hactl.")));
}

// An operator who has ended the command does not expect a switchover minutes later.
void end_without_client() {
    if (MyProcPort != nullptr && !pq_check_connection())
        ereport(FATAL,
                (errcode(ERRCODE_CONNECTION_FAILURE), errmsg("the switchover ends, because its client is gone")));
}

// The successor gets no request, because it would then hurry its restartpoints for all this time. The waits for slots
// and checkpoints keep a quarter of the caller's statement_timeout.
void wait_for_cache(const char *name) {
    const TimestampTz since = GetCurrentTimestamp();
    TimestampTz advanced = since, notice_due = TimestampTzPlusMilliseconds(since, checkpoint_notice_ms);
    for (double pending = 0;; pause_briefly()) {
        Snapshot *snapshot = look_at_snapshot();
        const MemberRow *successor = successor_to_prepare(snapshot, name);
        if (successor == nullptr || !is_warming(*successor) || cache::switchover_timeout_s == 0)
            return;
        end_without_client();
        const TimestampTz now = GetCurrentTimestamp();
        if (const double left = successor->resources[Resource::cache_pending]; std::exchange(pending, left) != left)
            advanced = now;
        if (TimestampDifferenceExceeds(since, now, cache::switchover_timeout_s * 1000) ||
            TimestampDifferenceExceeds(advanced, now, warming_stall_ms) || statement_has_taken(now, 0.25)) {
            report_warmth(WARNING, *successor);
            return;
        }
        if (now >= notice_due) {
            report_warmth(NOTICE, *successor);
            notice_due = TimestampTzPlusMilliseconds(now, warming_notice_ms);
        }
        pfree(snapshot);
    }
}

bool is_warm_equal(const MemberRow &member, const MemberRow &successor) {
    if (is_warming(member) || std::isnan(member.resources[Resource::cache_warm]) || !member.can_be_promoted)
        return false;
    if (member.priority != successor.priority || strcmp(member.zone, successor.zone) != 0 || member.defects[0] != '\0')
        return false;
    return slots_missing_on(member.name)[0] == '\0' && ask_node_worker(mailbox::Successor{member.name}).text[0] == '\0';
}

} // namespace

const char *warm_before_switchover(const Reply &forecast, bool may_choose) {
    // An earlier snapshot may show the successor as it was before its restart.
    const Snapshot *snapshot = look_at_snapshot();
    for (int naps = 0; naps < snapshot_naps_max && snapshot->taken_ns < forecast.asked_ns; naps++) {
        pause_briefly();
        snapshot = look_at_snapshot();
    }
    const std::span members(snapshot->members, snapshot->member_count);
    const MemberRow *successor = member_called(snapshot, forecast.detail);
    if (successor == nullptr || std::ranges::none_of(members, is_warming))
        return nullptr;
    if (may_choose && is_warming(*successor))
        for (const MemberRow &member : members)
            if (is_warm_equal(member, *successor))
                return member.name;
    wait_for_cache(successor->name);
    return successor->name;
}

bool copy_slots_before_switchover(const char *successor) {
    const auto has_copies = [](const MemberRow &member) {
        bool is_under_way = false;
        for_each_copy(member, [&](const UserSlot &slot, SlotCopy copy) {
            // A copy that lacks WAL is finished only if the consumer reads on.
            is_under_way = is_under_way || (copy == SlotCopy::under_way && (slot.user != 0 || is_stale(member)));
        });
        return !is_under_way;
    };
    hurry_slot_pass();
    // The node worker has accepted the successor, but its snapshot may be from before that member was ready.
    for (int naps = 0; naps < snapshot_naps_max && has_user_slots() && is_not_ready_yet(successor); naps++)
        pause_briefly();
    switchover_record = InvalidXLogRecPtr;
    if (digest_of_own_slots() != 0 && successor_to_prepare(look_at_snapshot(), successor) != nullptr)
        XLogFlush(switchover_record = log_empty_message("pg_ha"));
    const char *what = "its copies of replication slots";
    wait_in_preparation(successor, what, guc_slot_copy_timeout_ms, has_copies);
    wait_in_preparation(successor, what, slot_lists_wait_ms, lists_are_current);
    return has_user_slots();
}

// The new record makes an idle WAL sender send a keepalive, which now asks for an answer (stream/failover_slots.cpp).
void stop_streams(const char *successor) {
    SlotExchange &exchange = shared->slot_exchange;
    if (exchange.worker_latch == nullptr || digest_of_own_slots() == 0)
        return wait_for_exact_copies(successor);
    pg_atomic_write_u32(&exchange.streams_wait, 1);
    pg_atomic_write_u64(&exchange.consumers_stop_at, GetFlushRecPtr(nullptr));
    const XLogRecPtr record = log_empty_message("pg_ha");
    pg_atomic_write_u64(&exchange.consumers_stop_at, record);
    XLogFlush(record);
    int quiet_looks = 0;
    wait_in_preparation(successor, "logical consumers", consumers_wait_ms, [&quiet_looks, record](const MemberRow &) {
        quiet_looks = quorum_has(record) ? quiet_looks + 1 : 0;
        for_each_stream([&quiet_looks](pid_t, bool is_unconfirmed) { quiet_looks = is_unconfirmed ? 0 : quiet_looks; });
        return quiet_looks > 2;
    });
    for_each_stream([](pid_t sender, bool) { kill(sender, SIGTERM); });
    pg_atomic_write_u64(&exchange.consumers_stop_at, InvalidXLogRecPtr);
    wait_for_exact_copies(successor);
}

void resume_streams() {
    pg_atomic_write_u64(&shared->slot_exchange.consumers_stop_at, InvalidXLogRecPtr);
    pg_atomic_write_u32(&shared->slot_exchange.streams_wait, 0);
}

void wait_for_exact_copies(const char *successor) {
    wait_in_preparation(successor, "exact copies", exact_copies_wait_ms, [](const MemberRow &member) {
        return !member.synchronizes_slots || !member.has_slot_digest || member.slot_digest == digest_of_own_slots();
    });
}

const char *slots_missing_on(const char *successor) {
    static std::string names;
    names.clear();
    if (const MemberRow *member = member_called(look_at_snapshot(), successor))
        for_each_copy(*member, [](const UserSlot &slot, SlotCopy copy) {
            if (copy != SlotCopy::finished)
                names.append(names.empty() ? "" : ", ").append(slot.name());
        });
    return pstrdup(names.c_str());
}

void report_lost_slots(const char *names) {
    if (names[0] != '\0')
        ereport(guc_refuse_slot_loss ? ERROR : WARNING,
                (errcode(errcode_slots_lost), errmsg("the switchover loses these replication slots: %s", names),
                 errdetail("A successor has no finished copy; ha_slots there shows why. Logical slots are copied from "
                           "PostgreSQL 17 on. A consumer that loses its slot misses changes."),
                 guc_refuse_slot_loss
                     ? errhint("Drop a slot that is no longer used with pg_drop_replication_slot(). To "
                               "give the slots up, SET pg_ha.refuse_slot_loss = off, or add "
                               "--accept-slot-loss to pg_hactl.")
                     : 0));
}

bool checkpoint_before_switchover(const char *successor) {
    const MemberRow *before = successor_to_prepare(look_at_snapshot(), successor);
    if (before == nullptr)
        return false;
    if (checkpoint_is_cheap(before->checkpoint_redo))
        return false;
    const XLogRecPtr start = GetXLogInsertRecPtr();
    RequestCheckpoint(CHECKPOINT_FAST | CHECKPOINT_FORCE);
    const auto has_checkpoint = [start](const MemberRow &) { return checkpoint_redo() >= start; };
    if (!wait_in_preparation(successor, "a checkpoint", checkpoint_wait_ms, has_checkpoint))
        return false;
    const XLogRecPtr record = shared_control_file()->checkPoint;
    const auto has_replayed = [record](const MemberRow &member) { return member.replayed_lsn > record; };
    const auto has_restartpoint = [start](const MemberRow &member) { return member.checkpoint_redo >= start; };
    return wait_in_preparation(successor, "its replay", checkpoint_replay_wait_ms, has_replayed) &&
           wait_in_preparation(successor, "its restartpoint", checkpoint_wait_ms, has_restartpoint);
}

} // namespace pg_ha
