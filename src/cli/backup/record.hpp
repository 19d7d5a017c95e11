// SPDX-License-Identifier: PostgreSQL
//
// Stores the result of a backup, a restore test or a repository check on the primary, for ha_backups.
#pragma once

#include "cli/cluster/cluster.hpp"

#include <cstdint>

namespace pg_ha::cli {

// The arguments of ha_backup_record(). Empty texts are not known.
struct RunRecord {
    std::string repository, kind, outcome, member;
    std::string label{};
    std::optional<double> seconds{}, restore_seconds{};
    std::optional<std::int64_t> restorable_from{};
    std::string detail{};
};

// Prints a warning and returns false if it cannot.
bool record_run(Cluster &cluster, const RunRecord &run);

} // namespace pg_ha::cli
