// SPDX-License-Identifier: PostgreSQL
#include "sampling.hpp"
#include "slot_exchange.hpp"

#include "authorizations.hpp"
#include "driver/outside.hpp"
#include "shared/control_file.hpp"
#include "shared/damage.hpp"
#include "shared/guc.hpp"
#include "shared/health.hpp"
#include "shared/sessions.hpp"
#include "shared/shmem.hpp"
#include "shared/timeline_files.hpp"
#include "startup_process.hpp"
#include "stream/sync_rule.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
}

namespace pg_ha {

History HistoryCache::current() {
    if (RecoveryInProgress())
        return {};
    TimeLineID timeline = 0;
    (void)GetFlushRecPtr(&timeline);
    if (static_cast<Timeline>(timeline) == timeline_)
        return history_;
    history_ = history_of(static_cast<Timeline>(timeline));
    if (history_.size() > history_entries_max) // a heartbeat carries only the newest part
        history_.erase(history_.begin(), history_.end() - static_cast<std::ptrdiff_t>(history_entries_max));
    timeline_ = static_cast<Timeline>(timeline);
    return history_;
}

std::vector<RejoinSeen> rejoins_seen() {
    RejoinTable table;
    std::vector<RejoinSeen> seen;
    if (!shared->rejoins.read(&table))
        return seen;
    for (int i = 0; i < table.count; i++) {
        const auto &row = table.rows[i];
        seen.push_back({static_cast<NodeId>(row.member), row.clone != 0, row.percent, row.total_mb});
    }
    return seen;
}

Streams streams_to(const Configuration &configuration) {
    Streams streams;
    if (RecoveryInProgress())
        return streams;
    streams.end = static_cast<Lsn>(GetFlushRecPtr(nullptr));
    for (int i = 0; i < max_wal_senders; i++) {
        WalSnd *sender = &WalSndCtl->walsnds[i];
        SpinLockAcquire(&sender->mutex);
        const int pid = sender->state >= WALSNDSTATE_CATCHUP ? sender->pid : 0;
        const StandbyPosition position = {static_cast<Lsn>(sender->flush), static_cast<Lsn>(sender->apply)};
        SpinLockRelease(&sender->mutex);
        for (const Member &member : configuration.members)
            if (pid != 0 && sync_rule_walsender_is(pid, member.name.c_str()))
                streams.standbys[member.id] = position;
    }
    return streams;
}

void publish_outside(const Prober &prober) {
    Outside seen;
    seen.archived.timeline = static_cast<Timeline>(pg_atomic_read_u32(&shared->archived_timeline));
    pg_read_barrier();
    seen.archived.lsn = static_cast<Lsn>(pg_atomic_read_u64(&shared->archived_lsn));
    seen.http_port = static_cast<std::uint16_t>(guc_http_port);
    prober.schema().tell(seen, RecoveryInProgress());
    seen.reserves_transactions = guc_reclaim_timeout_ms > 0;
    if (LoginNames login; !RecoveryInProgress() && read_suspected_login(&login)) {
        seen.failed_role = login.role;
        seen.failed_database = login.database;
    }
    seen.checkpoint_redo = static_cast<Lsn>(checkpoint_redo());
    if (boot_now_ns() < pg_atomic_read_u64(&session_table->prepare_until_ns))
        seen.successor = static_cast<NodeId>(pg_atomic_read_u64(&session_table->prepared_successor));
    seen.resources = own_resources();
    seen.resources.set(Resource::apply_delay, RecoveryInProgress() ? recovery_min_apply_delay / 1e3 : 0);
    // PostgreSQL starts a stream only when it has replayed the WAL that it has. Commits may need a voter's stream.
    seen.resources.set(Resource::awaits_apply_delay,
                       !guc_voter && pg_atomic_read_u32(&shared->stream_active) == 0 && replay_waits_for_trigger());
    seen.readiness = prober.readiness();
    seen.authorizations = own_authorizations();
    tell_own_slots(seen);
    seen.troubles = outside_board().own().troubles;
    seen.switchover = outside_board().own().switchover;
    outside_board().tell(seen);
}

} // namespace pg_ha
