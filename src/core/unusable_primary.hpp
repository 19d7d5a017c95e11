// SPDX-License-Identifier: PostgreSQL
//
// A primary that fails every login cannot switch over, because no standby can connect to fetch its last WAL. It
// resigns instead, if the other members can elect a fit successor that has every acknowledged commit.
#pragma once

#include "configuration.hpp"
#include "fitness.hpp"

#include <map>

namespace pg_ha {

// `reachable` has the fitness of each other voter that is reachable and knows the end of its WAL.
bool others_can_replace(const Configuration &configuration, const std::map<NodeId, Fitness> &reachable);

} // namespace pg_ha
