// SPDX-License-Identifier: PostgreSQL
//
// Carries the settings of the old cluster over to the restored one. They are read from a member's files, so its server
// may be down. Applying them can be repeated.
#pragma once

#include "cli/backup/repository.hpp"
#include "cli/host/host_member.hpp"
#include "journal.hpp"

namespace pg_ha::cli {

FormerConfig former_config(const LocalServer &server);
FormerCluster former_cluster(const HostMember &member);

void apply_former_config(const LocalServer &server, const Repository &repository, const FormerConfig &former);

// The settings of ha_set(), the fences and maintenance mode. They need the other members.
void apply_former_cluster(const LocalServer &server, const FormerCluster &former);

} // namespace pg_ha::cli
