// SPDX-License-Identifier: PostgreSQL
//
// A rolling restart turns the primary into a standby. A new value that only the primary has, as from ALTER SYSTEM,
// then ends up on a standby. These functions report that before and after the switchover.
#pragma once

#include "survey.hpp"

namespace pg_ha::cli {

struct OwnValues {
    Address old_primary;
    std::set<std::string> names;
};

// Warns of the primary's pending values that a possible successor will not have. Returns all that matter.
OwnValues warn_of_own_values(Cluster &cluster, const Survey &survey);

// Completes the last line of the command. Empty if the present primary runs with all these values.
std::string values_left_behind(Cluster &cluster, const Survey &survey, const OwnValues &own);

} // namespace pg_ha::cli
