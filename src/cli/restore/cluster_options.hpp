// SPDX-License-Identifier: PostgreSQL
//
// The options of pg_hactl restore --cluster.
#pragma once

#include "cli/backup/repository_arguments.hpp"
#include "cli/backup/restore_plan.hpp"
#include "cli/command/command_line.hpp"

namespace pg_ha::cli {

struct ClusterRestoreOptions {
    std::string directory; // of this host's member; empty for Debian's cluster
    std::string time;      // as the user has typed it
    unsigned timeline = 0; // 0: the one that the cluster was on at that time
    RestoreOverrides overrides;
    bool json = false;
    std::string command;
    std::string confirmation;
    std::vector<std::string> without;
    bool dry_run = false;
    bool again = false;
    bool all_hosts_lost = false;
    RepositoryArguments source;

    // The options from `command` on.
    void declare(CommandLine &line);

    // After parsing. Refuses those options unless --cluster was given.
    void check(const CommandLine &line, bool is_cluster) const;
};

// What a restore of the cluster shows and asks before it begins.

// The time and the backup, to follow "This restores ... to".
std::string describe_goal(const RestorePlan &plan);

// Throws Failure unless the user gives the cluster's name.
void require_confirmation(const ClusterRestoreOptions &options, const std::string &cluster_name);

} // namespace pg_ha::cli
