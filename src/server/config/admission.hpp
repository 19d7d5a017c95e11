// SPDX-License-Identifier: PostgreSQL
//
// After a start, a member admits ordinary clients only once it has loaded the version that the primary has.
#pragma once

#include <cstdint>

struct Port;

namespace pg_ha::config {

// Counts from the first call. The manager worker calls it at its start, so the waits are long over in a failover.
std::uint64_t time_since_opening_ns();

// In a session that has authenticated. It may wait for a second, and may raise a FATAL error.
void admit_client(const Port *port);

} // namespace pg_ha::config
