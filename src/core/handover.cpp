// SPDX-License-Identifier: PostgreSQL
#include "handover.hpp"

#include "flush_time.hpp"
#include "planted.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

// Commits wait this long at most, unless disks are slow.
constexpr Duration handover_timeout = std::chrono::seconds(3);

constexpr Duration shortest_poll_interval = std::chrono::milliseconds(1);
constexpr Duration longest_poll_interval = std::chrono::milliseconds(5);

bool reaches_position(Timeline timeline, Lsn lsn, const std::optional<Position> &wanted) {
    return wanted && timeline == wanted->timeline && lsn >= wanted->lsn;
}

} // namespace

Handover::Handover(NodeId successor, std::set<NodeId> rivals, Duration flush, std::string why, Instant now)
    : successor_(successor), why_(std::move(why)), began_(now),
      deadline_(now + handover_timeout + flushes_per_segment * flush), poll_due_(now),
      streaming_rivals_(std::move(rivals)) {}

std::set<NodeId> Handover::poll(Instant now) {
    poll_due_ = now + std::clamp(now - began_, shortest_poll_interval, longest_poll_interval);
    std::set<NodeId> members{successor_};
    if (announced_at_ != never)
        members.insert(streaming_rivals_.begin(), streaming_rivals_.end());
    return members;
}

void Handover::note_reply(NodeId member, const HeartbeatReply &reply, Instant now) {
    if (member == successor_ && reply.sent >= began_)
        has_answered_ = true;
    if (reply.sent < announced_at_ || reply.from_keepalive || !streaming_rivals_.contains(member))
        return;
    streaming_rivals_.erase(member);
    // A poll begins with a sample.
    if (streaming_rivals_.empty())
        poll_due_ = now;
}

// The lease was over before the first sample, so all acknowledged commits end there.
void Handover::note_wal(Position flushed, Lsn newest_commit) {
    if (!to_replay_)
        to_replay_ = {flushed.timeline, std::max(flushed.lsn, newest_commit)};
    if (!to_receive_ && announced_at_ != never && streaming_rivals_.empty())
        to_receive_ = flushed;
}

bool Handover::advance(const LocalState &of_successor, const std::set<NodeId> &reachable, Instant now) {
    if (planted(Bug::handover_without_wait))
        return true;
    std::erase_if(streaming_rivals_, [&reachable](NodeId rival) { return !reachable.contains(rival); });
    const auto [timeline, received] = of_successor.position;
    if (announced_at_ != never)
        return reaches_position(timeline, received, to_receive_) ||
               (streaming_rivals_.empty() && planted(Bug::successor_stays_behind));
    if (!has_answered_ || !reaches_position(timeline, std::min(received, of_successor.replayed), to_replay_))
        return false;
    if (streaming_rivals_.empty() || planted(Bug::rivals_keep_streaming))
        return true;
    // Not earlier: slow replay is what cancels most switchovers, and a stopped stream resumes only when its standby
    // has replayed its own WAL. A heartbeat of this very instant may have left without the announcement.
    announced_at_ = poll_due_ = now + Duration{1};
    return false;
}

std::string Handover::delay(const Configuration &configuration) const {
    if (!has_answered_)
        return "it has not answered in time";
    if (announced_at_ == never)
        return "it has not replayed all WAL in time";
    for (const Member &member : configuration.members)
        if (streaming_rivals_.contains(member.id))
            return "it could lose against " + member.name + ", which has not answered in time";
    return "it has not received all WAL in time";
}

} // namespace pg_ha
