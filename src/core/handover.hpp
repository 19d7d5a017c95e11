// SPDX-License-Identifier: PostgreSQL
//
// When a primary that switches over may resign. It has given up its lease, but open transactions continue to write WAL,
// and a voter refuses a candidate that has less WAL than itself. So the primary waits for three things in turn:
//
//   1. The successor has replayed every acknowledged commit.
//   2. The other voters with WAL, its rivals, have stopped their streams (successor_wait.hpp).
//   3. The successor has received all WAL that the primary had by then, and so at least as much as each rival.
//
// It must never allow the resignation before step 1. Steps 2 and 3 decide only which member wins.
#pragma once

#include "message.hpp"

#include <optional>
#include <set>

namespace pg_ha {

class Handover {
public:
    // `flush` is the slowest recent flush of a voter. `why` completes the phrase "switching over to db2".
    Handover(NodeId successor, std::set<NodeId> rivals, Duration flush, std::string why, Instant now);

    NodeId successor() const { return successor_; }
    const std::string &why() const { return why_; }

    // Replaces the timeout, which otherwise grows with slow disks.
    void limit_to(Duration timeout) { deadline_ = began_ + timeout; }

    // The successor, once the primary's heartbeats shall stop the rivals' streams. Until then none.
    NodeId announced() const { return announced_at_ == never ? NodeId::none : successor_; }

    // Heartbeats are too far apart for a wait in which no client can commit, so the primary sends more.
    Instant poll_due() const { return poll_due_; }

    // Returns the members that get a heartbeat now.
    std::set<NodeId> poll(Instant now);

    // Takes the reply of a member that follows this primary.
    void note_reply(NodeId member, const HeartbeatReply &reply, Instant now);

    // Takes a sample of the primary's WAL. An asynchronous commit may not be flushed yet.
    void note_wal(Position flushed, Lsn newest_commit);

    // Takes the successor's newest report, and returns true if the primary may resign.
    bool advance(const LocalState &of_successor, const std::set<NodeId> &reachable, Instant now);

    bool is_overdue(Instant now) const { return now >= deadline_; }

    // What is still missing, as a phrase about the successor.
    std::string delay(const Configuration &configuration) const;

private:
    NodeId successor_;
    std::string why_;
    Instant began_;
    Instant deadline_;
    Instant poll_due_;

    // The successor has answered since the beginning, so it was running a moment ago.
    bool has_answered_ = false;

    // The end of the acknowledged commits.
    std::optional<Position> to_replay_;

    // The rivals that have not yet confirmed the announcement, and the time of the first heartbeat that has it.
    std::set<NodeId> streaming_rivals_;
    Instant announced_at_ = never;

    // No rival has WAL beyond this. A rival's own report would not do, because its last flush may be unfinished.
    std::optional<Position> to_receive_;
};

} // namespace pg_ha
