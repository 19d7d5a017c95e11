// SPDX-License-Identifier: PostgreSQL
//
// How long the other members leave an election to the successor that a primary has named (handover.hpp).
//
// Meanwhile a standby receives no WAL and starts no election, and the old primary does not restart, so that its
// sessions learn the outcome. The wait affects only which member wins, and always ends.
#pragma once

#include "message.hpp"

namespace pg_ha {

class SuccessorWait {
public:
    // The primary of `term` has named another member. `flush` is the slowest recent flush of a voter.
    void begin(NodeId successor, Term term, Duration lease, Duration flush, Instant now);

    // Takes a heartbeat of the primary of `term`. One without a successor means that the switchover is over.
    void note_heartbeat(const Heartbeat &heartbeat, Term term, Instant now);

    // Any message shows that the successor is only slow.
    void note_message(NodeId from, Instant now);

    // The member's host refuses connections.
    void note_gone(NodeId member, Instant now);

    void end(Instant now);

    // When the wait ends, or has ended.
    Instant until() const { return until_; }

private:
    NodeId successor_ = NodeId::none;
    Term term_ = Term::none;

    // The primary's time in the newest heartbeat with a successor. An older heartbeat may arrive later.
    Instant announced_ = long_ago;

    Duration longest_silence_{0};
    Instant limit_ = long_ago;
    Instant until_ = long_ago;
};

} // namespace pg_ha
