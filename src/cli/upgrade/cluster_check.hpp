// SPDX-License-Identifier: PostgreSQL
//
// Plans an upgrade from what the primary reports, and refuses a cluster that is not ready. All functions throw Failure.
#pragma once

#include "core/configuration.hpp"
#include "cli/command/refusals.hpp"
#include "upgrade_steps.hpp"

namespace pg_ha::cli {

UpgradePlan plan_upgrade(const LocalServer &server, const UpgradeOptions &options);

struct ClusterFindings {
    std::vector<std::string> warnings;
    bool has_backup = false; // from which a late rollback can restore the tables
};
ClusterFindings check_cluster(const LocalServer &server, const UpgradePlan &plan, Refusals &obstacles);

// Checks all members at the same time, and returns the replies by name. An obstacle of several members is added once.
std::map<std::string, UpgradeReply> check_hosts(const UpgradeHosts &hosts, Refusals &obstacles);

// The data members outside `included` keep the other version, and must be unable to elect a primary.
void check_left_out(const Configuration &cluster, const std::vector<std::string> &included);

// Why not all members of the plan stream from this primary yet, or empty.
std::string streaming_obstacle(Session &primary, const UpgradePlan &plan);

// True if the server runs a command or a library to archive its WAL.
bool archives_wal(Session &session);

// A WAL file that waits for the archiver, or empty.
std::string unarchived_file(const LocalServer &server);

} // namespace pg_ha::cli
