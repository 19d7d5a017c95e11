// SPDX-License-Identifier: PostgreSQL
//
// The parts of a sample that other processes have left in shared memory, and a primary's timeline history.
// The WAL position is read by local_state.cpp.
#pragma once

#include "driver/lag_meter.hpp"
#include "probes/prober.hpp"

namespace pg_ha {

class HistoryCache {
public:
    // Empty during recovery.
    History current();

private:
    Timeline timeline_ = Timeline::none;
    History history_;
};

// The members that are being rewound or re-cloned from this primary.
std::vector<RejoinSeen> rejoins_seen();

Streams streams_to(const Configuration &configuration);

// Passes the archive's position, the slots and the host's resources to the heartbeats.
void publish_outside(const Prober &prober);

} // namespace pg_ha
