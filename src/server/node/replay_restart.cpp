// SPDX-License-Identifier: PostgreSQL
//
// States of recovery that only a restart ends. The node worker restarts the server in place for them.
#include "node_worker.hpp"

#include "shared/watermark.hpp"

extern "C" {
#include "access/xlog.h"
#include "postmaster/postmaster.h"
}

namespace pg_ha {

namespace {

// A busy primary soon writes the page that recovery waits for, and then no restart is needed.
constexpr Duration blocked_replay_timeout = std::chrono::seconds(1);

// Returns the LSN that recovery waits for, or 0 if it is not blocked.
XLogRecPtr blocked_replay() {
    const WalState wal = wal_state();
    const bool blocked = wal.replay_is_blocked(replay_position()) && wal.readable.lsn <= wal.blocked_until;
    return blocked && RecoveryInProgress() ? wal.blocked_until : InvalidXLogRecPtr;
}

} // namespace

// Empty if it is not.
std::string NodeWorker::why_replay_is_stuck() {
    if (const uint32 target = pg_atomic_read_u32(&shared->abandoned_target); target != 0 && RecoveryInProgress())
        return "recovery waits for timeline " + std::to_string(target) + ", which was abandoned";
    const Instant now = runtime_.now();
    const XLogRecPtr awaited = blocked_replay();
    blocked_since_ = XLogRecPtrIsInvalid(awaited) ? never : std::min(blocked_since_, now);
    if (blocked_since_ == never || now - blocked_since_ < blocked_replay_timeout)
        return "";
    return "recovery waits at " + to_string(static_cast<Lsn>(awaited)) +
           " for the rest of a record of the old timeline";
}

void NodeWorker::restart_if_replay_is_stuck() {
    replay_problem_ = restart_if_limits_are_low();
    if (Text text; shared->replay_waits_for.read(&text) != 0 && text[0] != '\0')
        replay_problem_ = text;
    if (pg_atomic_read_u32(&shared->replay_fell_short) != 0) {
        driver()->handle(PromotionFailed{replay_fell_short_text});
        ereport(LOG, (errmsg("pg_ha: restarting in place to cancel the promotion: %s", replay_fell_short_text)));
        restart_in_place();
    }

    const std::string problem = why_replay_is_stuck();
    if (problem.empty() || postmaster_stops())
        return;
    if (!restart_after_crash) {
        replay_problem_ = problem + ": restart this server";
        return;
    }
    membership_->control.note(note_now("replay_blocked", problem + ": restarting in place"));
    restart_in_place();
}

} // namespace pg_ha
