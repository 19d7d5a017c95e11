// SPDX-License-Identifier: PostgreSQL
//
// What pg_upgrade does not carry over, and how an operator restores it. Each member lists its own losses and those of
// the whole cluster, so that the list survives a lost primary. All functions throw Failure.
#pragma once

#include "upgrade_host.hpp"

namespace pg_ha::cli {

// The old server must be running.
std::vector<UpgradeLoss> find_losses(const UpgradeHost &host, bool is_primary);

// Completes the remedies with the last positions of the replication origins, once the old server has stopped.
void add_origin_positions(std::vector<UpgradeLoss> &losses, const std::string &data_directory);

// The settings of ALTER ROLE ALL, which pg_dumpall omits. Clients need them from their first login on.
std::string export_role_defaults(const LocalServer &server);
void import_role_defaults(Session &session, const std::string &settings);

} // namespace pg_ha::cli
