// SPDX-License-Identifier: PostgreSQL
//
// Runs pg_ha_rejoin for pg_hactl reinit and pg_hactl follow.
#pragma once

#include <string>

namespace pg_ha::cli {

// Throws Failure unless the rejoin of the journal is done.
void check_rejoin_outcome(const std::string &state_directory);

// Carries out the journal of a stopped server, and shows the progress. Throws Failure unless the rejoin is done.
void run_rejoin_helper(const std::string &state_directory);

} // namespace pg_ha::cli
