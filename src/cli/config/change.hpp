// SPDX-License-Identifier: PostgreSQL
//
// What the subcommands that change the cluster's configuration have in common. They must never report a change as
// being in effect on a member that has not loaded it, or that overrides it.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "effect.hpp"

#include <optional>
#include <string>
#include <vector>

#include <set>
#include <utility>

namespace pg_ha::cli {

inline constexpr const char *change_exit_status =
    "0 in effect on every live member, 1 refused or not in effect everywhere,\n"
    "2 no primary, 3 no server reachable, 4 invalid command line.";

// The parts of a version. An absent part stays as it is.
struct ConfigParts {
    std::optional<std::string> settings{};
    std::optional<std::string> hba{};
    std::optional<std::string> ident{};
};

struct ConfigVersion {
    std::string number;
    std::string id;
    ConfigParts parts; // all present
};

// The primary's newest version.
ConfigVersion current_config(Cluster &cluster);

// Each stores a version on the primary and returns its number.
std::string store_config(Cluster &cluster, const std::string &operation, const Parameters &arguments);
// Fails with sqlstate::serialization_failure if `base` is no longer the newest version.
std::string replace_config(Cluster &cluster, const ConfigVersion &base, const ConfigParts &parts);

// Waits until every live member has loaded `version`, and prints the outcome and the pending restarts.
// Without an `intent`, it checks the effect of all that differs from `before`.
int report_change(Cluster &cluster, const ConfigVersion &before, const std::string &version,
                  const std::optional<Intent> &intent = std::nullopt, bool is_undo = false);

// Waits until every live member has loaded the newest version.
inline constexpr const char *stored_change_lead = "the change is stored, but ";
void wait_for_config(Cluster &cluster, const char *lead = stored_change_lead); // `lead` begins the error message

// Pairs of a member and a cluster-wide setting for which it has its own value. Empty if this login cannot find out.
using Overrides = std::set<std::pair<std::string, std::string>>;
Overrides config_overrides(Cluster &cluster);

// Returns these settings, except archive_mode, to the values that the cluster had for them at that time, in seconds
// since 1970. False if it had the same.
bool roll_back_settings(Cluster &cluster, const std::vector<std::string> &names, const std::string &time);

} // namespace pg_ha::cli
