// SPDX-License-Identifier: PostgreSQL
//
// The values that release 1.6 has encoded in test/releases/1.6/router_records: each record that it extended. The values
// must stay as they are.
#pragma once

#include "samples_1_4.hpp"

namespace pg_ha::routing::samples {

inline constexpr PoolFigures paused_figures = {0xabcd, 20, 7, 3, 2, 1, 4, 1500, 99, 250000, 6, true};

// Calls visit(name, record).
void for_each_record_of_1_6(auto visit) {
    visit("Mobility.ends_with_transaction", Mobility{.idle_timeout_ms = 8000, .ends_with_transaction = true});
    visit("Mobility.hidden_pin", Mobility{.pin = Pin::listen, .hidden_pin = Pin::unlogged_tables});
    visit("PoolFigures", paused_figures);
    visit("PoolReport", PoolReport{connection, paused_figures});
}

} // namespace pg_ha::routing::samples
