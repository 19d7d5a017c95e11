// SPDX-License-Identifier: PostgreSQL
//
// Only a router knows which clients wait for a backend. It reports each pool twice a second on its status connection,
// and names one of the pool's backends. So it can report only on a role and database to which it has logged in.
#pragma once

#include "shared/sessions.hpp"

namespace pg_ha {

// For a status connection. It never waits, and returns false if the input is invalid.
bool read_pool_reports();

} // namespace pg_ha
