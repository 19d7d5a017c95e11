// SPDX-License-Identifier: PostgreSQL
//
// The recorded runs, as rows in the database postgres, so the WAL takes them to every member. They are in a
// materialized view for the reasons that config/store.hpp gives. All functions need a transaction, and throw.
#pragma once

#include "runs.hpp"

namespace pg_ha::backup {

// Of all repositories. Empty if this database has no pg_ha, or one before 1.2.
Runs stored_runs();

// Gives the run the next number.
void store_run(Run run);

} // namespace pg_ha::backup
