// SPDX-License-Identifier: PostgreSQL
//
// Checks the connections that have to be made again after a failover: those of standbys and of routers.
#pragma once

#include "report.hpp"

namespace pg_ha::readiness {

// Logs in for replication to the two members that follow this one in a ring.
void check_member_logins(Round &round);

void check_routers(Round &round);

} // namespace pg_ha::readiness
