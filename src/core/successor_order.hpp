// SPDX-License-Identifier: PostgreSQL
//
// The one order of successors, for elections, switchovers and the status.
//
// It only says which member goes first. It must never keep the last member from being elected, and a winner needs the
// WAL of its voters wherever it ranks.
#pragma once

#include "fitness.hpp"

namespace pg_ha {

// No client can write during a relay of WAL, so a member that lacks more is not worth the wait.
inline constexpr std::uint64_t relayed_bytes_max = std::uint64_t{256} << 20;

struct Successor {
    NodeId id = NodeId::none;
    unsigned priority = 0;
    Fitness fitness{};
    Position position{};

    // Only a primary sets this. A standby's own value is newer than the others', so each would put itself first.
    Lsn replayed = Lsn::none;
};

// Small differences of speed and WAL do not count, so this relation is not transitive. Do not sort by it.
bool goes_before(const Successor &one, const Successor &other);

// Null if there is none.
const Successor *first_of(const std::vector<Successor> &successors);

// True if `one` goes first and has more slots or fewer defects. `other` then waits, and relays the WAL that it lacks.
bool is_worth_waiting_for(const Successor &one, const Successor &other);

} // namespace pg_ha
