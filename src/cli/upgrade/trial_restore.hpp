// SPDX-License-Identifier: PostgreSQL
//
// Copies the old server's schema into the trial server, as pg_upgrade does, but continues after an error. Whatever it
// leaves out must follow from a reported obstacle.
#pragma once

#include "downtime.hpp"
#include "new_cluster.hpp"
#include "cli/command/refusals.hpp"

#include <set>

namespace pg_ha::cli {

// Each is the OID of a catalog, a blank, and the OID of an object in that catalog.
using ObjectAddresses = std::set<std::string>;

struct RestoredSchema {
    // The databases whose restore has reached its end, each with the old server's objects that were left out.
    std::map<std::string, ObjectAddresses> databases;

    bool is_complete = true;
};

// The caller has reported `missing_libraries`, so their functions are no further obstacles.
RestoredSchema restore_trial_schema(const LocalServer &old, const NewCluster &trial,
                                    const std::set<std::string> &missing_libraries, Refusals &obstacles,
                                    TrialTimes &times);

} // namespace pg_ha::cli
