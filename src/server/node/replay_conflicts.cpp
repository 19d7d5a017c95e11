// SPDX-License-Identifier: PostgreSQL
#include "replay_conflicts.hpp"

#include "shared/backend.hpp"
#include "shared/compat.hpp"
#include "startup_process.hpp"

extern "C" {
#include "access/xlogrecovery.h"
#include "storage/proc.h"
}

#include <csignal>

namespace pg_ha {

namespace {

constexpr Duration first_conflict_timeout = std::chrono::milliseconds(250);
constexpr Duration next_conflict_timeout = std::chrono::milliseconds(20);

// A backend that is sending to its client reacts only to a termination.
constexpr Duration cancellation_timeout = std::chrono::seconds(1);

// A backend that is still logging in has no database yet, and may wait for this very promotion.
void end_queries(bool with_sessions) {
    guarded([with_sessions] {
        for (uint32 i = 0; i < ProcGlobal->allProcCount; i++) {
            const PGPROC *process = &ProcGlobal->allProcs[i];
            VirtualTransactionId running;
            GET_VXID_FROM_PGPROC(running, *process);
            if (process->pid == 0 || !OidIsValid(process->databaseId) || !VirtualTransactionIdIsValid(running))
                continue;
            if (with_sessions)
                kill(process->pid, SIGTERM);
            else
                cancel_for_recovery(running, Conflict::snapshot);
        }
    });
}

} // namespace

void resume_replay() {
    if (GetRecoveryPauseState() != RECOVERY_NOT_PAUSED)
        guarded([] { SetRecoveryPause(false); });
}

bool ReplayConflicts::poll(Instant now) {
    if (const auto replayed = static_cast<Lsn>(GetXLogReplayRecPtr(nullptr)); replayed != replayed_) {
        replayed_ = replayed;
        checked_at_ = now;
        return true;
    }
    const Duration timeout = canceling_since_ == never ? first_conflict_timeout : next_conflict_timeout;
    if (PromoteIsTriggered() || now - checked_at_ < timeout)
        return false;
    checked_at_ = now;
    if (!replay_waits_for_sessions())
        return false;
    if (canceling_since_ == never) {
        canceling_since_ = now;
        ereport(LOG, (errmsg("pg_ha: canceling the queries on this server: they keep it from replaying the last WAL "
                             "that the failover needs")));
    }
    end_queries(now - canceling_since_ >= cancellation_timeout);
    return false;
}

} // namespace pg_ha
