// SPDX-License-Identifier: PostgreSQL
#include "walreceiver_waker.hpp"

#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "replication/walreceiver.h"
}

#include <algorithm>
#include <csignal>

namespace pg_ha {

namespace {

constexpr Duration wake_backoff_min = std::chrono::milliseconds(5);
constexpr Duration wake_backoff_max = std::chrono::seconds(3);
constexpr Duration wake_interval_without_wal =
    std::chrono::seconds(5); // the primary has removed the WAL that is needed
constexpr Duration stale_connection_timeout = std::chrono::milliseconds(20);

pid_t walreceiver_pid() {
    SpinLockAcquire(&WalRcv->mutex);
    const pid_t pid = WalRcv->pid;
    SpinLockRelease(&WalRcv->mutex);
    return pid;
}

// From PostgreSQL 16 on, a walreceiver sleeps until data arrives. It must be woken to notice that none does.
void wake_idle_walreceiver() {
    static uint32 pieces = 0;
    static uint64 idle_since = boot_now_ns();
    const uint64 now = boot_now_ns();
    if (const uint32 received = pg_atomic_read_u32(&shared->stream_pieces); received != pieces) {
        pieces = received;
        idle_since = now;
    }
    if (pg_atomic_read_u64(&shared->stream_silent_since_ns) == 0 &&
        now - idle_since > static_cast<uint64>(guc_heartbeat_interval_ms) * UINT64CONST(1000000))
        WalRcvRequestApplyReply();
}

} // namespace

void WalreceiverWaker::wake() {
    WalRcvRequestApplyReply(); // sets its latch; its next step checks the gate
    WakeupRecovery();
    backoff_ = wake_backoff_min;
    due_ = long_ago;
    stale_since_ = never;
}

void WalreceiverWaker::poll(Instant now) {
    if (!RecoveryInProgress()) {
        due_ = never;
        return;
    }
    const pid_t pid = walreceiver_pid();
    if (pg_atomic_read_u32(&shared->restored_by) != 0) { // recovery has to read that segment, and ask for the next
        WakeupRecovery();
        remind_postmaster();
        due_ = now + wake_backoff_min;
        return;
    }
    const std::uint32_t held = shared->gate.connection();
    const bool has_upstream = shared->gate.is_open() || shared->gate.expected_term() != 0;
    const bool wanted = has_upstream && held == shared->gate.upstream_version();
    if (pid != 0 && held != 0 && !wanted) {
        stale_since_ = std::min(stale_since_, now);
        if (now - stale_since_ >= stale_connection_timeout)
            kill(pid, SIGTERM); // it hangs in a connection attempt, or waits for recovery
        due_ = now + wake_backoff_min;
        return;
    }
    stale_since_ = never;
    // At the end of a timeline the walreceiver asks recovery for the next one, and recovery may be asleep.
    const bool waits_for_recovery = pid != 0 && wanted && !WalRcvStreaming();
    if (pid != 0 && !waits_for_recovery) { // it streams, or waits for the gate
        if (pg_atomic_read_u32(&shared->stream_active) != 0) {
            backoff_ = wake_backoff_min; // only now: a walreceiver that the primary refuses exits at once, every time
            wake_idle_walreceiver();
        }
        due_ = never;
        return;
    }
    const Duration pause = pg_atomic_read_u32(&shared->stream_lacks_wal) != 0 ? wake_interval_without_wal : backoff_;
    if (due_ == never)
        due_ = now + pause;
    if (now < due_)
        return;
    WakeupRecovery();
    if (pid == 0 && WalRcvStreaming()) // requested, and not started yet
        remind_postmaster();
    due_ = now + pause;
    backoff_ = std::min(backoff_ * 2, wake_backoff_max);
}

} // namespace pg_ha
