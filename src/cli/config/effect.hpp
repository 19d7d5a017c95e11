// SPDX-License-Identifier: PostgreSQL
//
// Finds out whether a change that the members have loaded has its effect, or is overridden there.
#pragma once

#include "cli/cluster/cluster.hpp"

#include <map>
#include <set>

namespace pg_ha::cli {

// What a command wants to achieve.
struct Intent {
    std::set<std::string> settings{}; // in lower case
    std::vector<std::string> added_hba{};
    std::vector<std::string> removed_hba{};
    std::vector<std::string> removed_ident{};

    // False for an undo, and for an edit that also adds a line: another line may take the place of a removed one.
    bool revokes = false;
};

struct Effect {
    // Each remark, with the members that it applies to.
    std::map<std::string, std::set<std::string>> remarks;

    std::set<std::string> hints;
    std::set<std::string> overridden_on;
    std::set<std::string> unchecked_on;
    bool needs_restart = false;
};

// `settings` has the rows of ha_config. Only `members` are examined.
Effect examine_effect(Cluster &cluster, const Intent &intent, const Answer &settings,
                      const std::set<std::string> &members);

} // namespace pg_ha::cli
