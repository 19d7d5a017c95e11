// SPDX-License-Identifier: PostgreSQL
//
// The rows of ha_health, which the events worker measures.
#pragma once

#include "shmem.hpp"

namespace pg_ha {

bool read_health(HealthTable *out); // false: nothing was measured yet
uint64 wal_flush_in_progress();     // a number that differs for each flush of WAL; 0: no process waits for one
double wal_stalls_for_s();          // the disk of pg_wal, while somebody waits for it; 0: it answers

// This server's newest report, with its age. Empty if there is none yet.
ResourceReport own_resources();

} // namespace pg_ha
