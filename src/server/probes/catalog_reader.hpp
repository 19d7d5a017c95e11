// SPDX-License-Identifier: PostgreSQL
//
// Reads requirements from the catalogs. The functions here may raise, and hold no object with a destructor.
#pragma once

#include "requirements.hpp"
#include "shared/entry.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "nodes/pg_list.h"
}

namespace pg_ha {

// Runs C++ code from plain code. A failure ends the worker.
template <class Body> void run_or_raise(const Body &body) {
    const Failure failure = run_cpp(body);
    if (failure.failed)
        ereport(ERROR, (errmsg("pg_ha: could not check the schema: %s", failure.text)));
}

// Adds the locales of all databases to `locales`, and returns the OIDs of the databases that accept connections.
// Returns NIL instead of waiting for a lock on pg_database.
List *read_databases(Requirements &locales);

// Puts as many as fit into Shared::scanner.
void post_requirements(const Requirements &requirements);

} // namespace pg_ha

// A short-lived worker that does the job in Shared::scanner.
extern "C" PGDLLEXPORT void pg_ha_scanner_main(Datum argument);
