// SPDX-License-Identifier: PostgreSQL
//
// Carries a switchover request from a standby to the primary, and the answer back, in their heartbeats. So a primary
// that accepts no login can still be replaced. A request names a term, and so causes at most one switchover.
#pragma once

#include "driver/driver.hpp"
#include "driver/outside.hpp"

#include <set>

namespace pg_ha {

class SwitchoverRelay {
public:
    // On the standby, for the mailbox's request with this number.
    void ask(std::uint32_t request, NodeId target, bool ends_lock_holders, const Driver &driver, Instant now);

    // Call it with every heartbeat.
    void update(Driver &driver, Instant now);

private:
    void await_answer(Driver &driver, Instant now);
    void answer_members(Driver &driver, Instant now);

    std::uint32_t request_ = 0;
    std::set<std::uint64_t> answered_;

    // On the primary: since when a request waits for a lock holder.
    Instant blocked_since_ = never;

    // What this member's heartbeats carry, and for how long.
    std::optional<RelayedSwitchover> message_;
    Instant message_until_ = long_ago;
};

} // namespace pg_ha
