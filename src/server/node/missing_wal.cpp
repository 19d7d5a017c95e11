// SPDX-License-Identifier: PostgreSQL
//
// A standby that was away for too long: its primary no longer has the WAL that it needs next.  The gate
// notices the primary's refusals (gate.cpp); here the node worker decides what follows from them.  It says so, and
// clones itself anew by the way of a rejoin, as a server does that cannot be rewound.
//
// Must never do that while an archive may still have what it needs.  A copy that falls behind before it has caught up is
// repeated only after a growing pause, since the next one would probably fare no better.
#include "node_worker.hpp"
#include "shared/restore_command.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

// Without a byte of progress.
constexpr Duration patience = std::chrono::seconds(20);
constexpr std::uint32_t refusals_that_count = 2;

// True if this server is at most one WAL segment behind its primary.
bool has_caught_up(const Status &status) {
    const auto self = std::ranges::find_if(status.members, &MemberStatus::self);
    const auto primary = std::ranges::find_if(status.members, &MemberStatus::is_primary);
    if (self == status.members.end() || primary == status.members.end() || primary->report.role != Role::primary)
        return false;
    return raw(self->report.local.position.lsn) + wal_segment_size >= raw(primary->report.local.position.lsn);
}

} // namespace

// Once per heartbeat.
void NodeWorker::look_for_missing_wal() {
    membership_->control.set_missing_wal("");
    clone_.reset();
    new_copy_ = new_copy_ && !has_caught_up(driver()->status());
    const std::uint32_t refusals = pg_atomic_read_u32(&shared->stream_lacks_wal);
    if (refusals == 0) {
        stuck_since_ = never;
        return;
    }
    const Instant now = runtime_.now();
    const Position position = membership_->control.sample().local.position;
    if (stuck_since_ == never || position != stuck_at_) {
        stuck_at_ = position;
        stuck_since_ = now;
        stuck_refusals_ = refusals;
    }
    if (now - stuck_since_ < patience || refusals - stuck_refusals_ < refusals_that_count)
        return;
    const Status status = driver()->status();
    const Member *primary = status.configuration.find(status.primary);
    if (primary == nullptr || status.role != Role::standby)
        return;
    clone_because_ = primary->name + " no longer has the WAL that this server needs from " + to_string(position) + " on";
    if (has_restore_command())
        return membership_->control.set_missing_wal("neither it nor restore_command has the WAL from " + to_string(position) +
                                                    " on: fix the archive, or unset restore_command to allow a re-clone");
    if (new_copy_ && now - stuck_since_ < stale_copy_pause_)
        return membership_->control.set_missing_wal("it has removed WAL that this new copy needs: raise retention_size; the next re-clone "
                                                    "follows a restart, or a pause of " +
                                                    std::to_string(stale_copy_pause_ / std::chrono::minutes(1)) + " min");
    clone_ = Rejoin{primary->id, primary->name, primary->postgres, status.term, timeline_of(status.term), position, position};
    membership_->control.set_missing_wal(clone_because_ + ": it will be re-cloned");
}

} // namespace pg_ha
