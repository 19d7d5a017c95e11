// SPDX-License-Identifier: PostgreSQL
//
// The health check for clients that wait in a router's pool because other clients keep their backends.
#pragma once

namespace pg_ha {

struct HealthRow;

// Returns the longest such wait in seconds.
double pool_starvation(HealthRow *row);

} // namespace pg_ha
