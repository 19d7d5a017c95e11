// SPDX-License-Identifier: PostgreSQL
//
// While a database has a reservation, its other sessions wait before they request an advisory lock, commit a
// notification, or run a command that locks tables. Sessions of all databases wait before they read pg_locks. That
// applies with or without a router.
//
// PostgreSQL locks the tables of a query before any hook. A transaction that has got a reserved lock in that way fails
// before it can use it.
#pragma once

#include "reservations.hpp"

namespace pg_ha {

// From _PG_init, after routed_install(), so that a session waits for a drain first, and for the lease afterwards.
void reservation_gates_install();

// After reserve(): true once no transaction of this database is left that had passed a gate before. Terminates those
// that use advisory locks, because they may wait for the caller's, and those of any database that read pg_locks.
bool clear_gates(Reserved what);

} // namespace pg_ha
