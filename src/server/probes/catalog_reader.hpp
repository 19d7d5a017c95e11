// SPDX-License-Identifier: PostgreSQL
//
// Reads requirements from the catalogs. The functions here may raise, and hold no object with a destructor.
#pragma once

#include "shared/shmem.hpp"

extern "C" {
#include "nodes/pg_list.h"
}

namespace pg_ha {

// Adds the locales of all databases to `locales`, and returns the OIDs of the databases that accept connections.
// Returns NIL instead of waiting for a lock on pg_database.
List *read_databases(RequirementList &locales);

} // namespace pg_ha

// A short-lived worker that reads the catalogs of one database and writes Shared::scanned_database.
extern "C" PGDLLEXPORT void pg_ha_scanner_main(Datum database);
