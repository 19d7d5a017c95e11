// SPDX-License-Identifier: PostgreSQL
//
// How long one standby may keep the others waiting in pg_hactl verify. Pure.
#pragma once

#include <algorithm>
#include <chrono>

namespace pg_ha::cli {

// A delay is the time from the first standby's end of a step to this standby's.
class DelayAllowance {
public:
    using Duration = std::chrono::steady_clock::duration;

    // The longest delay of the next step. It grows with the run, because a run of hours meets many short stalls.
    [[nodiscard]] Duration next_step(Duration run_time) const {
        return free_in_each_step + std::max(Duration::zero(), at_first + run_time / 10 - used_);
    }

    void charge(Duration delay) { used_ += std::max(Duration::zero(), delay - free_in_each_step); }

private:
    // A distant standby, or one that reads from its disk, is a little late in every step.
    static constexpr Duration free_in_each_step = std::chrono::seconds(1);
    static constexpr Duration at_first = std::chrono::seconds(10);

    Duration used_ = Duration::zero();
};

} // namespace pg_ha::cli
