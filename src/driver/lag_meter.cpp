// SPDX-License-Identifier: PostgreSQL
#include "lag_meter.hpp"

#include <utility>

namespace pg_ha {

namespace {

std::int64_t bytes_behind(Lsn goal, Lsn reached) {
    return goal > reached ? static_cast<std::int64_t>(raw(goal) - raw(reached)) : 0;
}

} // namespace

void LagMeter::compare(Standby &standby, Lsn goal, StandbyPosition position, Instant now) {
    if (position.flushed != standby.position.flushed || position.flushed >= goal)
        standby.advanced = now;
    standby.goal = goal;
    standby.position = position;
    standby.lag = standby.delay.look(goal, position.replayed, now);
}

void LagMeter::measure(Status &status, const Streams &streams, Instant now) {
    const auto primary = std::ranges::find(status.members, true, &MemberStatus::is_primary);
    const bool has_primary = primary != status.members.end() && primary->liveness == Liveness::alive &&
                             primary->report.role == Role::primary;
    const Lsn before = std::exchange(primary_before_, has_primary ? primary->report.local.position.lsn : Lsn::none);
    std::map<NodeId, Standby> previous = std::exchange(standbys_, {});
    if (!has_primary || before == Lsn::none)
        return;
    for (MemberStatus &row : status.members) {
        const LocalState &local = row.report.local;
        if (row.is_primary || row.lag_bytes < 0 || row.lag_ms < 0 || local.replayed == Lsn::none)
            continue;
        Standby &standby = standbys_[row.member.id] = previous[row.member.id];
        if (const auto stream = streams.standbys.find(row.member.id); stream != streams.standbys.end())
            compare(standby, streams.end,
                    {std::max(stream->second.flushed, local.position.lsn),
                     std::max(stream->second.replayed, local.replayed)},
                    now);
        else if (row.self || row.report.sequence != standby.report || standby.goal == Lsn::none)
            compare(standby, before, {local.position.lsn, local.replayed}, now);
        standby.report = row.report.sequence;
        if (!local.streaming)
            standby.advanced = now;
        row.lag_bytes = bytes_behind(standby.goal, standby.position.flushed);
        row.replay_lag_bytes = bytes_behind(standby.goal, standby.position.replayed);
        row.lag_ms = std::max<std::int64_t>(row.lag_ms, standby.lag / std::chrono::milliseconds(1));
        row.stalled_for = row.lag_bytes > 0 ? now - standby.advanced : Duration{0};
    }
}

} // namespace pg_ha
