// SPDX-License-Identifier: PostgreSQL
#include "lock_holders.hpp"

#include "core/planted.hpp"
#include "drain.hpp"
#include "guc.hpp"
#include "sessions.hpp"

extern "C" {
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"
}

namespace pg_ha {

bool (*login_is_repeatable_hook)(const SessionSlot &slot) = nullptr;

namespace {

// A shorter transaction can be expected to end during the drain.
bool is_long_running(const SessionSlot &slot) {
    return TimestampDifferenceExceeds(slot.holder.transaction_start, GetCurrentTimestamp(), departure_timeout_ms());
}

// Another standby wins the election if the chosen one fails.
bool may_take_over(const MemberRow &member) {
    return !member.self && member.voter && strcmp(member.kind, "data") == 0 &&
           strcmp(member.liveness, "unreachable") != 0;
}

} // namespace

const char *describe_obstacle(CarryObstacle obstacle) {
    switch (obstacle) {
    case CarryObstacle::none:
        break;
    case CarryObstacle::write:
        return "its transaction has written, or has locked rows or a table in ACCESS EXCLUSIVE mode";
    case CarryObstacle::snapshot:
        return "its transaction has a snapshot of REPEATABLE READ or SERIALIZABLE";
    case CarryObstacle::savepoint:
        return "its transaction has a savepoint";
    case CarryObstacle::cursor:
        return "its transaction has an open cursor";
    case CarryObstacle::transaction_state:
        return "its transaction has done more than lock, read and change settings";
    case CarryObstacle::size:
        return "its transaction has too many locks or settings";
    case CarryObstacle::request:
        return "it is running a request that cannot be repeated";
    case CarryObstacle::session_state:
        return "its session cannot move, or uses the read port";
    case CarryObstacle::cluster:
        return "pg_ha.drain_timeout or pg_ha.reclaim_timeout is 0, or a standby does not reserve locks";
    }
    return "";
}

bool is_lock_holder(SessionSlot *slot) {
    const uint32 pid = pg_atomic_read_u32(&slot->holder.pid);
    pg_read_barrier();
    return pid != 0 && pid == pg_atomic_read_u32(&slot->routed_pid);
}

bool cluster_carries_transactions() {
    auto *seen = static_cast<Snapshot *>(palloc(sizeof(Snapshot)));
    const auto would_enforce = [](const MemberRow &member) {
        return member.reserves_transactions || !may_take_over(member);
    };
    const bool carries = guc_drain_timeout_ms > 0 && guc_reclaim_timeout_ms > 0 && read_snapshot(seen) &&
                         std::all_of(seen->members, seen->members + seen->member_count, would_enforce);
    pfree(seen);
    return carries;
}

CarryObstacle carry_obstacle_of(SessionSlot *slot, bool cluster_carries) {
    if (const CarryObstacle own = slot->holder.obstacle; own != CarryObstacle::none)
        return own;
    if (!cluster_carries)
        return CarryObstacle::cluster;
    if (!can_depart(slot) || !login_is_repeatable_hook(*slot))
        return CarryObstacle::session_state;
    // The router repeats a running request. But it passes the answer on if the client has yet to send the rest.
    const volatile PGPROC *process = BackendPidGetProc(static_cast<pid_t>(pg_atomic_read_u32(&slot->routed_pid)));
    if (process != nullptr && TransactionIdIsValid(process->xid) && !planted(Bug::any_transaction_carried))
        return CarryObstacle::write;
    if (process != nullptr && slot->holder.has_begun_answer && process->wait_event_info == WAIT_EVENT_CLIENT_READ)
        return CarryObstacle::request;
    return CarryObstacle::none;
}

SessionSlot *find_blocking_holder(Holders holders, CarryObstacle *obstacle) {
    const bool cluster_carries = cluster_carries_transactions();
    for (SessionSlot &slot : session_slots()) {
        if (&slot == own_session_slot() || !is_lock_holder(&slot) || slot.holder.may_end)
            continue;
        if (holders == Holders::long_running && !is_long_running(slot))
            continue;
        *obstacle = carry_obstacle_of(&slot, cluster_carries);
        if (*obstacle != CarryObstacle::none)
            return &slot;
    }
    return nullptr;
}

SessionSlot *find_lock_holder() {
    for (SessionSlot &slot : session_slots())
        if (is_lock_holder(&slot) && !slot.holder.may_end && !slot.holder.has_only_session_locks)
            return &slot;
    return nullptr;
}

SessionSlot *find_row_lock_holder(int64 began_before) {
    for (SessionSlot &slot : session_slots()) {
        if (&slot == own_session_slot() || !is_lock_holder(&slot))
            continue;
        if (slot.holder.may_end && !slot.holder.is_exempt && slot.holder.transaction_start < began_before)
            return &slot;
    }
    return nullptr;
}

// Other users choose these names, in any encoding, and must not control the operator's terminal with them.
HolderName name_of_holder(const SessionSlot &slot) {
    const LockHolder &holder = slot.holder;
    HolderName name = {};
    snprintf(name.text, sizeof(name.text), R"(process %u (user "%.63s", database "%.63s", application "%.63s"))",
             holder.pid.value, holder.user, holder.database, holder.application);
    for (char *each = name.text; *each != '\0'; each++)
        if (*each < ' ' || *each > '~')
            *each = '?';
    return name;
}

} // namespace pg_ha
