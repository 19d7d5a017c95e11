// SPDX-License-Identifier: PostgreSQL
//
// What a restore of the cluster shows and asks before it begins.
#pragma once

#include "cli/backup/restore_plan.hpp"
#include "cluster_options.hpp"

namespace pg_ha::cli {

// The time and the backup, to follow "This restores ... to".
std::string describe_goal(const RestorePlan &plan);

// Throws Failure unless the user gives the cluster's name.
void require_confirmation(const ClusterRestoreOptions &options, const std::string &cluster_name);

} // namespace pg_ha::cli
