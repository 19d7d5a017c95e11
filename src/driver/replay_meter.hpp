// SPDX-License-Identifier: PostgreSQL
//
// Measures how fast a standby replays WAL, and for how long it has not. A pure function of the observations.
#pragma once

#include "core/fitness.hpp"

namespace pg_ha {

// What the startup process is doing.
enum class StartupActivity : std::uint8_t {
    busy,      // it uses the CPU or waits for one
    uses_disk, // it waits for the disk, which has answered a moment ago
    waits_for_disk,
    blocked,       // it waits for something else
    stopped,       // by a signal or a debugger
    waits_for_wal, // for example for the rest of a record
    held,          // by a query, a pause or recovery_min_apply_delay; a promotion ends that
};

class ReplayMeter {
public:
    // Call at least once a second. ReplayProgress::paused is left to the caller.
    ReplayProgress observe(Lsn received, Lsn replayed, StartupActivity activity, Instant now);

private:
    void measure_rate(Lsn replayed, bool wants_to_replay, Duration elapsed);

    // At the previous observation.
    Instant observed_ = long_ago;
    Lsn received_ = Lsn::none;
    Lsn replayed_ = Lsn::none;

    // Recent replay at full speed. Older intervals weigh less.
    double bytes_ = 0;
    double seconds_ = 0;

    Duration stalled_for_{0};
};

} // namespace pg_ha
