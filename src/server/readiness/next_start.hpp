// SPDX-License-Identifier: PostgreSQL
//
// Checks that this member would start again with its files as they are now. A trial start is costly, so it runs only
// when the settings, or the files that they name, differ from those that are known to work.
#pragma once

#include "report.hpp"

namespace pg_ha::readiness {

// In the postmaster, at its start.
void note_files_of_start();

// Needs a transaction.
void check_next_start(Round &round);

} // namespace pg_ha::readiness
