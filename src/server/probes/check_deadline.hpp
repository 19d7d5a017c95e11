// SPDX-License-Identifier: PostgreSQL
//
// Decides when a check that gives no result is a defect. The manager worker judges the check's worker by its progress,
// and the node worker judges the manager worker.
//
// Must never count the time in which the host was paused, or in which no check is expected.
#pragma once

#include "core/types.hpp"
#include "process_state.hpp"

#include <algorithm>

namespace pg_ha {

// Follows one run of a check's worker, or one attempt of a trial's child.
class CheckProgress {
public:
    // The readiness checks may begin 10 s after a fault, which is then still reported within 15 s.
    Duration stall_timeout = std::chrono::seconds(3);

    // Call it at least once a second. `state` is absent if the worker has no process yet.
    bool hangs(const std::optional<ProcessState> &state, bool waits_for_catalog, Instant now) {
        const Duration elapsed = looked_ == never ? Duration{0} : std::min(now - looked_, longest_step);
        const bool is_stuck = state && state->activity == Activity::blocked && state->switches == switches_;
        looked_ = now;
        switches_ = state ? state->switches : 0;
        age_ += elapsed;
        stall_ = is_stuck || waits_for_catalog ? stall_ + elapsed : Duration{0};
        return stall_ >= stall_timeout || age_ > run_timeout;
    }

private:
    // A round of the readiness checks may wait 32 s for logins and a trial start, which have their own timeouts.
    static constexpr Duration run_timeout = std::chrono::seconds(45);

    static constexpr Duration longest_step = std::chrono::seconds(1);

    Instant looked_ = never;
    std::uint64_t switches_ = 0;
    Duration age_{0}, stall_{0};
};

class CheckDeadline {
public:
    // Call it with every heartbeat.
    void update(Instant now, bool is_excused) {
        if (is_excused || now - now_ > shortest_pause)
            expected_since_ = now;
        now_ = now;
    }

    // `advanced_at` is when the manager worker has last vouched for the check, or zero if it has found it late.
    bool is_missed(Instant advanced_at) const { return now_ - std::max(advanced_at, expected_since_) > timeout; }

private:
    static constexpr Duration timeout = std::chrono::seconds(12);
    static constexpr Duration shortest_pause = std::chrono::seconds(5);

    Instant now_{};
    Instant expected_since_{};
};

} // namespace pg_ha
