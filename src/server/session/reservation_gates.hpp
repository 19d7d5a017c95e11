// SPDX-License-Identifier: PostgreSQL
//
// While a database has a reservation, its other sessions wait before they request an advisory lock, or commit a
// notification. That applies to all sessions, with or without a router.
#pragma once

#include "reservations.hpp"

namespace pg_ha {

// From _PG_init, after routed_install(), so that a session waits for a drain first, and for the lease afterwards.
void reservation_gates_install();

// After reserve(): true once no transaction of this database is left that had passed a gate before. Terminates those
// that use advisory locks, because they may wait for the caller's.
bool clear_gates(Reserved what);

} // namespace pg_ha
