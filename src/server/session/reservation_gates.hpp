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
#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
void check_table_locks();
void note_c_function(Oid function);
void gate_function(Oid function);
void gate_utility(UtilityCall &call);
void gate_transaction(XactEvent event);

// After reserve(): true once no transaction of this database is left that had passed a gate before. Terminates those
// that use advisory locks, because they may wait for the caller's, and those of any database that read pg_locks.
bool clear_gates(Reserved what);

} // namespace pg_ha
