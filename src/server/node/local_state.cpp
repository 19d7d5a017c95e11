// SPDX-License-Identifier: PostgreSQL
//
// What the node worker reports about this PostgreSQL server.
//
// A standby's position is WAL that it has replayed, or that its own walreceiver has flushed since recovery last
// read pg_wal to the end (I11). It has no position before that first happens.
#include "local_state.hpp"

#include "core/read_age.hpp"
#include "driver/replay_delay.hpp"
#include "shared/backend.hpp"
#include "shared/config_state.hpp"
#include "shared/read_limit.hpp"
#include "shared/watermark.hpp"
#include "startup_process.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "replication/walreceiver.h"
}

#include <algorithm>
#include <span>

namespace pg_ha {

namespace {

// After a rewind or a base backup the data files are newer than some of the WAL; promoted before that is replayed,
// the startup process ends the server ("WAL ends before consistent recovery point", xlogrecovery.c).  The control
// file tells how far; once reached, it stays so for the life of this process.
void look_for_consistency(XLogRecPtr replayed, LocalState *local) {
    static bool reached = false;
    local->promotable = reached;
    if (reached)
        return;
    bool crc_ok = false;
    ControlFileData *control = nullptr;
    try {
        // The startup process has read the backup's label by then. A member with lost WAL has none.
        if (!XLogRecPtrIsInvalid(replayed) || local->lost != Position{})
            guarded([&] { control = get_controlfile(DataDir, &crc_ok); });
    } catch (const BackendError &) {
        control = nullptr;
    }
    if (control && crc_ok) {
        reached = !control->backupEndRequired && XLogRecPtrIsInvalid(control->backupStartPoint) &&
                  !XLogRecPtrIsInvalid(replayed) && replayed >= control->minRecoveryPoint;
        if (replayed < control->minRecoveryPoint)
            local->needed = to_position({control->minRecoveryPointTLI, control->minRecoveryPoint});
    } else {
        local->position_known = false; // it is looked at again with the next sample
    }
    if (control)
        pfree(control);
    local->promotable = reached;
}

// PostgreSQL sets both positions to the start of a stream that it requests, before any WAL has come.
WalPosition flushed_by_walreceiver() {
    WalPosition flushed = {};
    XLogRecPtr before_last_flush = InvalidXLogRecPtr;
    flushed.lsn = GetWalRcvFlushRecPtr(&before_last_flush, &flushed.timeline);
    return flushed.lsn > before_last_flush ? flushed : WalPosition{};
}

void look_at_standby(const WalState &wal, LocalState *local) {
    const WalPosition replayed = replay_position();
    const WalPosition end = std::max({replayed, wal.readable, flushed_by_walreceiver()});
    local->position = to_position(end);
    local->replayed = static_cast<Lsn>(replayed.lsn);
    local->position_known = wal.checked;
    if (wal.complete_to > end)
        local->incomplete_to = to_position(wal.complete_to);
    const bool damaged = wal.is_damaged(replayed);
    const Position unknown_end = {static_cast<Timeline>(wal.mark.reported.timeline), end_of_timeline};
    if (damaged)
        local->lost = wal.mark.may_be_low ? unknown_end : to_position(std::max(wal.mark.reported, end));
    look_for_consistency(replayed.lsn, local);
    // A primary writes data files without noting in the control file how much WAL they need.
    if (damaged && wal.mark.as_primary)
        local->needed = unknown_end;
    local->promotable = local->promotable && !wal.replay_is_blocked(replayed);
    local->streaming = pg_atomic_read_u32(&shared->stream_active) != 0;
    local->opening = PromoteIsTriggered(); // whoever asked for it, this worker or the one before it
    static ReplayDelay delay;
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    const Duration behind = delay.look(local->position.lsn, local->replayed, now);
    local->replay_lag_ms = static_cast<std::uint32_t>(behind / std::chrono::milliseconds(1));
}

// The goal is where the primary was when the stream began, so a steady lag does not keep clients out. A delayed standby
// is old on purpose.
void watch_catching_up(uint64 primary, uint64 replayed) {
    static uint64 goal = 0;
    if (goal == 0 || replayed == 0 || primary == 0)
        goal = replayed == 0 ? 0 : primary;
    if ((goal != 0 && replayed >= goal) || (recovery_min_apply_delay > 0 && replay_waits_for_trigger()))
        pg_atomic_write_u32(&config_state->has_caught_up, 1);
}

} // namespace

// But for the control file, nothing that is called in here can raise: it reads shared memory under spinlocks.
LocalState look_at_server() {
    LocalState local;
    const WalState wal = wal_state();
    local.evidence = {to_position(wal.mark.acknowledged), static_cast<Timeline>(wal.mark.forced)};
    local.in_recovery = RecoveryInProgress();
    if (local.in_recovery) {
        look_at_standby(wal, &local);
    } else {
        WalPosition flushed = {};
        flushed.lsn = GetFlushRecPtr(&flushed.timeline);
        local.position = to_position(flushed);
        local.position_known = true;
        local.replayed = local.position.lsn;
    }
    if (local.position_known)
        watermark_raise(to_wal_position(local.position), !local.in_recovery);
    return local;
}

ReplayProgress measure_replay(const LocalState &local) {
    static ReplayMeter meter;
    if (!local.in_recovery || !local.position_known)
        return {};
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    ReplayProgress progress = meter.observe(local.position.lsn, local.replayed, startup_activity(now), now);
    progress.paused = GetRecoveryPauseState() != RECOVERY_NOT_PAUSED;
    return progress;
}

void renew_read_limit(const Snapshot &cluster, Instant now) {
    static ReadAge age(Instant{std::chrono::nanoseconds(pg_atomic_read_u64(&shared->reads_until_ns))}, now);
    uint64 primary = cluster.source_lsn, replayed = 0;
    for (const MemberRow &row : std::span(cluster.members, cluster.member_count)) {
        // A standby that is partitioned only from the primary learns of it through the others.
        if (strcmp(row.role, "primary") == 0 && strcmp(row.liveness, "unreachable") != 0)
            primary = std::max(primary, row.lsn);
        // The primary's WAL can end inside a record, which no standby can replay.
        if (row.self && row.streaming)
            replayed = startup_activity(now) == StartupActivity::waits_for_wal ? row.lsn : row.replayed_lsn;
    }
    watch_catching_up(primary, replayed);
    // It takes the members up to `silence_ms` to notice that the primary is gone.
    const std::chrono::milliseconds limit(std::max(guc_max_read_age_s * 1000, 2 * cluster.silence_ms));
    const Instant until = age.look(Lsn{primary}, Lsn{replayed}, limit, now);
    pg_atomic_write_u64(&shared->reads_until_ns, static_cast<uint64>(until.time_since_epoch().count()));
}

} // namespace pg_ha
