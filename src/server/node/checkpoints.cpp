// SPDX-License-Identifier: PostgreSQL
//
// The checkpoints and restartpoints that the node worker requests, to shorten a switchover or a rewind. It never
// blocks for one, and no guarantee depends on them.
#include "driver/outside.hpp"

#include "node_worker.hpp"
#include "shared/backend.hpp"
#include "shared/control_file.hpp"

namespace pg_ha {

void NodeWorker::hurry_checkpoints(const Status &status) {
    for (const MemberStatus &row : status.members) {
        if (row.self || row.liveness != Liveness::alive)
            continue;
        if (row.is_primary && outside_board().said_by(row.member.id).successor == status.self)
            guarded([] { hurry_restartpoint(); });
        // A primary that has failed under load has probably diverged. The checkpoint for its rewind can run while it
        // is still replaying its own WAL.
        if (row.member.name == failed_primary_ && row.report.local.in_recovery) {
            failed_primary_.clear();
            guarded([] { hurry_checkpoint_for_rewind(); });
        }
    }
}

// Without the restartpoint, pg_ha_rejoin would repeat the recovery. One after the fork could remove the WAL that
// pg_rewind reads.
bool NodeWorker::awaits_restartpoint(const Rejoin &rewind, Duration waited) {
    constexpr Duration restartpoint_timeout = std::chrono::seconds(30);
    if (!lacks_restartpoint() || replayed_checkpoint_end() > raw(rewind.fork.lsn) || waited >= restartpoint_timeout)
        return false;
    guarded([] { hurry_restartpoint(); });
    return true;
}

} // namespace pg_ha
