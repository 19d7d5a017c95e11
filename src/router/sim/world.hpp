// SPDX-License-Identifier: PostgreSQL
//
// One run of the simulator: the real clients, relays, pools and topology of a router, between simulated applications
// and a simulated cluster. A seed draws the options, the applications and the faults. Safety is checked after each
// turn, and liveness once the faults have ended.
#pragma once

#include "application.hpp"
#include "router/client/clients.hpp"

namespace pg_ha::router::sim {

inline constexpr std::string_view invariants_rule = "the router's own invariants hold";

struct RunResult {
    std::string violation; // empty: all rules have held
    std::uint64_t digest;
    std::size_t acknowledged_rows;
    Counters counters;
};

// While it runs, the router's log goes into the trace.
RunResult run_seed(std::uint64_t seed, bool is_verbose);

} // namespace pg_ha::router::sim
