// SPDX-License-Identifier: PostgreSQL
//
// The WAL gate: wraps the walreceiver's functions, see gate.cpp.
#pragma once

#include "shared/shmem.hpp"

namespace pg_ha {

void gate_install(); // from _PG_init

// The connection string of the primary that this standby follows, and a number that changes with it; 0: there is none.
uint32 current_upstream(Conninfo *conninfo);

} // namespace pg_ha
