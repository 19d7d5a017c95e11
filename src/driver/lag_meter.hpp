// SPDX-License-Identifier: PostgreSQL
//
// How far each standby is behind the primary, in bytes and in time, and whether its stream has stalled.
//
// Two positions are compared only if the primary's is not the newer one. Otherwise all WAL that was written since the
// standby's last heartbeat would count as lag.
#pragma once

#include "core/status.hpp"
#include "replay_delay.hpp"

#include <map>

namespace pg_ha {

struct StandbyPosition {
    Lsn flushed = Lsn::none;
    Lsn replayed = Lsn::none;
};

// What a primary's WAL senders know now, and the end of its own WAL at that time. Empty on a standby.
struct Streams {
    Lsn end = Lsn::none;
    std::map<NodeId, StandbyPosition> standbys{};
};

class LagMeter {
public:
    // Replaces the lag of each standby that is alive. Call it for each new status.
    void measure(Status &status, const Streams &streams, Instant now);

private:
    struct Standby {
        std::uint64_t report = 0;
        Lsn goal = Lsn::none;
        StandbyPosition position{};
        Instant advanced = long_ago;
        ReplayDelay delay{};
        Duration lag{0};
    };

    static void compare(Standby &standby, Lsn goal, StandbyPosition position, Instant now);

    std::map<NodeId, Standby> standbys_;

    // The primary's position in the previous status. Any report that has arrived since is newer.
    Lsn primary_before_ = Lsn::none;
};

} // namespace pg_ha
