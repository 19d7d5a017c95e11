// SPDX-License-Identifier: PostgreSQL
#include "successor_wait.hpp"

#include "flush_time.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

// A successor that is reachable may still be unable to win, as in a partial network partition.
constexpr int leases_for_successor = 3;

} // namespace

// A candidate sends nothing while it writes its state file.
void SuccessorWait::begin(NodeId successor, Term term, Duration lease, Duration flush, Instant now) {
    if (term != term_)
        announced_ = long_ago;
    successor_ = successor;
    term_ = term;
    longest_silence_ = lease + flushes_per_save * flush;
    limit_ = now + leases_for_successor * longest_silence_;
    until_ = now + longest_silence_;
}

void SuccessorWait::note_heartbeat(const Heartbeat &heartbeat, Term term, Instant now) {
    if (heartbeat.successor != NodeId::none)
        announced_ = std::max(announced_, heartbeat.sent);
    else if (term > term_ || heartbeat.sent > announced_)
        end(now);
}

void SuccessorWait::note_message(NodeId from, Instant now) {
    if (from == successor_ && now < until_)
        until_ = std::min(now + longest_silence_, limit_);
}

void SuccessorWait::note_gone(NodeId member, Instant now) {
    if (member == successor_)
        end(now);
}

void SuccessorWait::end(Instant now) { until_ = std::min(until_, now); }

} // namespace pg_ha
