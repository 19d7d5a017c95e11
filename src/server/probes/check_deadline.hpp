// SPDX-License-Identifier: PostgreSQL
//
// Decides when a check that gives no result is a defect, whatever keeps it from running.
//
// Must never count the time in which the host was paused, or in which no check is expected.
#pragma once

#include "core/types.hpp"

#include <algorithm>

namespace pg_ha {

class CheckDeadline {
public:
    // A round of the readiness checks may begin 10 s after the last one, and wait 32 s for logins and a trial start.
    static constexpr Duration timeout = std::chrono::seconds(45);

    // Call it with every heartbeat. Up to `excused_until`, no check was expected.
    void update(Instant now, Instant excused_until) {
        if (now - now_ > shortest_pause)
            expected_since_ = now;
        expected_since_ = std::max(expected_since_, excused_until);
        now_ = now;
    }

    // `current_at` is the last time at which the check was up to date.
    bool is_missed(Instant current_at) const { return now_ - std::max(current_at, expected_since_) > timeout; }

private:
    static constexpr Duration shortest_pause = std::chrono::seconds(5);

    Instant now_{};
    Instant expected_since_{};
};

} // namespace pg_ha
