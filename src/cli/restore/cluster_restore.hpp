// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restore --cluster: all members return to a point in time, and this host's member becomes the primary.
//
// It must never stop a member before the restored copy is complete, or open that copy while an old member can start.
#pragma once

#include "cli/command/command_line.hpp"

namespace pg_ha::cli {

struct ClusterRestoreOptions {
    std::string directory; // of this host's member; empty for Debian's cluster
    std::string time;      // as the user has typed it
    unsigned timeline = 0; // 0: the one that the cluster was on at that time
    std::string command;
    std::string confirmation;
    std::vector<std::string> without;
    bool dry_run = false;

    // --command, --confirm, --without and --dry-run.
    void declare(CommandLine &line);

    // After parsing. Refuses those options unless --cluster was given.
    void check(const CommandLine &line, bool is_cluster) const;
};

int restore_cluster(const ClusterRestoreOptions &options); // throws Failure

} // namespace pg_ha::cli
