// SPDX-License-Identifier: PostgreSQL
//
// A session marks its slot and then reads the deadline; the drain writes the deadline and then reads the slots. So one
// of the two always sees the other.
//
// No object here has a destructor, so an ERROR may leave from anywhere.
#include "drain.hpp"

#include "guc.hpp"
#include "refusal.hpp"
#include "sessions.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <csignal>
#include <ctime>

namespace pg_ha {

namespace {

// The switchover that follows a drain takes up to 3 s. The deadline matters only if the draining process dies.
constexpr uint64 hold_after_drain_ms = 5000;

volatile sig_atomic_t transaction_is_marked = 0;
volatile sig_atomic_t termination_is_deferred = 0;
uint64 deferred_until_ns = 0; // used by the signal handler only
bool transaction_is_held = false;
volatile sig_atomic_t has_brief_state = 0;

bool brief_state_is_younger_than(int64 milliseconds) {
    if (!has_brief_state)
        return false;
    const auto start = static_cast<TimestampTz>(pg_atomic_read_u64(&own_session_slot()->brief_state_start));
    return GetCurrentTimestamp() - start < milliseconds * 1000;
}

bool is_routed(SessionSlot *slot) { return pg_atomic_read_u32(&slot->routed_pid) != 0; }

// A session that is asked to leave at the end of the drain may have just begun a transaction.
int64 longest_drain_ms() { return int64{2} * guc_drain_timeout_ms + departure_timeout_ms(); }

// A session that can depart need not release its locks first.
bool may_soon_release_state() {
    return brief_state_is_younger_than(guc_drain_timeout_ms) && !can_depart(own_session_slot());
}

// The drain may be waiting for this session to release its state. But it must also wait for a session that departs,
// whose last transaction therefore has to begin in time.
bool may_work_in_drain() {
    return brief_state_is_younger_than(int64{2} * guc_drain_timeout_ms) &&
           (!can_depart(own_session_slot()) || boot_now_ns() < pg_atomic_read_u64(&session_table->drain_middle_ns));
}

void mark_transaction(TimestampTz start) {
    pg_write_barrier(); // a drain that sees the transaction's end also sees the state that it has left
    pg_atomic_write_u64(&own_session_slot()->transaction_start, static_cast<uint64>(start));
    transaction_is_marked = start != 0;
}

} // namespace

[[gnu::hot]] void unmark_at_transaction_end(XactEvent event) {
    transaction_is_held = false;
    if (transaction_is_marked &&
        (event == XACT_EVENT_COMMIT || event == XACT_EVENT_PREPARE || event == XACT_EVENT_ABORT))
        mark_transaction(0);
}

bool begin_drain() {
    uint64 before = pg_atomic_read_u64(&session_table->drain_until_ns);
    const uint64 now = boot_now_ns();
    const uint64 until = now + (longest_drain_ms() + hold_after_drain_ms) * 1000000;
    if (guc_drain_timeout_ms == 0 || before > now)
        return false;
    pg_atomic_write_u64(&session_table->drain_middle_ns, now + uint64{1000000} * guc_drain_timeout_ms / 2);
    if (!pg_atomic_compare_exchange_u64(&session_table->drain_until_ns, &before, until))
        return false;
    pg_memory_barrier(); // on ARMv8.0, a later read can pass an exchange
    session_table->draining_pid = MyProcPid;
    session_table->carries_transactions = false;
    return true;
}

void end_drain() { pg_atomic_write_u64(&session_table->drain_until_ns, 0); }

[[gnu::hot]] bool is_draining() {
    const uint64 until = pg_atomic_read_u64(&session_table->drain_until_ns);
    return until != 0 && boot_now_ns() < until;
}

bool transactions_may_finish(Drained sessions, int64 since) {
    const int64 timeout_us = static_cast<int64>(guc_drain_timeout_ms) * 1000;
    if (GetCurrentTimestamp() - since >= timeout_us)
        return false;
    const SessionSlot *own = transaction_is_marked || has_brief_state ? own_session_slot() : nullptr;
    for (SessionSlot &slot : session_slots()) {
        const uint64 transaction = pg_atomic_read_u64(&slot.transaction_start);
        pg_read_barrier();
        const auto start = static_cast<TimestampTz>(std::max(transaction, pg_atomic_read_u64(&slot.brief_state_start)));
        if (start > since - timeout_us && &slot != own && (sessions == Drained::all_sessions || is_routed(&slot)))
            return true;
    }
    return false;
}

bool drain_waits(Drained sessions, int64 since) {
    if (transactions_may_finish(sessions, since))
        return true;
    if (GetCurrentTimestamp() - since >= longest_drain_ms() * 1000)
        return false;
    bool waits = false;
    for (SessionSlot &slot : session_slots())
        if (can_depart(&slot) && static_cast<pid_t>(pg_atomic_read_u32(&slot.routed_pid)) != MyProcPid)
            waits = ask_to_leave(&slot) || waits;
    return waits;
}

bool can_depart(SessionSlot *slot) {
    const uint32 pid = pg_atomic_read_u32(&slot->departing_pid);
    return pid != 0 && pid == pg_atomic_read_u32(&slot->routed_pid) && !is_untracked(slot) &&
           guc_drain_timeout_ms > 0 && guc_reclaim_timeout_ms > 0;
}

int departure_timeout_ms() { return std::max(guc_drain_timeout_ms, 1000); }

bool ask_to_leave(SessionSlot *slot) {
    const uint32 pid = pg_atomic_read_u32(&slot->routed_pid);
    if (pid != 0 && pg_atomic_exchange_u32(&slot->leaving_pid, pid) != pid)
        kill(static_cast<pid_t>(pid), SIGTERM);
    return pid != 0;
}

bool is_asked_to_leave() {
    return !proc_exit_inprogress &&
           static_cast<pid_t>(pg_atomic_read_u32(&own_session_slot()->leaving_pid)) == MyProcPid;
}

void count_in_drain() {
    if (!transaction_is_marked)
        mark_transaction(GetCurrentTransactionStartTimestamp());
}

[[gnu::hot]] void wait_for_drain() {
    if (transaction_is_marked || MyBackendType != B_BACKEND || !IsTransactionState())
        return;
    transaction_is_held = true;
    for (;;) {
        mark_transaction(GetCurrentTransactionStartTimestamp());
        pg_memory_barrier();
        if (!is_draining() || may_work_in_drain())
            break;
        mark_transaction(0);
        while (is_draining())
            nap();
    }
    // Its router can still send the request to another server. After BEGIN has been answered, it could not.
    if (is_routed(own_session_slot()) && !RecoveryInProgress())
        refuse_without_lease("begin a transaction", ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    transaction_is_held = false;
}

bool is_held_by_drain() { return transaction_is_held; }

void begin_brief_state() {
    if (has_brief_state)
        return;
    pg_atomic_write_u64(&own_session_slot()->brief_state_start, static_cast<uint64>(GetCurrentTimestamp()));
    has_brief_state = 1;
}

void end_brief_state() {
    if (has_brief_state)
        pg_atomic_write_u64(&own_session_slot()->brief_state_start, 0);
    has_brief_state = 0;
}

// The kernel repeats the signal, so the shutdown depends on no other process. Both timer functions are plain system
// calls for SIGEV_SIGNAL.
bool defer_termination() {
    if (!(transaction_is_marked || may_soon_release_state()) || !is_routed(own_session_slot()))
        return false;
    if (termination_is_deferred) // the postmaster signals both the process and its group
        return boot_now_ns() < deferred_until_ns;
    // A transaction from the first half of a drain gets no time beyond that drain.
    const int64 timeout_us = static_cast<int64>(guc_drain_timeout_ms) * (is_asked_to_leave() ? 500 : 1000);
    if (GetCurrentTimestamp() - GetCurrentTransactionStartTimestamp() >= timeout_us)
        return false;
    sigevent event = {};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = SIGTERM;
    const itimerspec once = {{0, 0}, {timeout_us / 1000000, timeout_us % 1000000 * 1000}};
    timer_t timer = nullptr;
    const int saved_errno = errno;
    deferred_until_ns = boot_now_ns() + timeout_us * 1000;
    termination_is_deferred =
        timer_create(CLOCK_MONOTONIC, &event, &timer) == 0 && timer_settime(timer, 0, &once, nullptr) == 0;
    errno = saved_errno;
    return termination_is_deferred;
}

void terminate_if_deferred() {
    if ((termination_is_deferred || is_asked_to_leave()) && !may_soon_release_state())
        raise(SIGTERM);
}

} // namespace pg_ha
