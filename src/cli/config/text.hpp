// SPDX-License-Identifier: PostgreSQL
//
// Edits of the cluster's configuration as text. The servers validate the result.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

namespace pg_ha::cli {

// Two lines of pg_hba.conf or pg_ident.conf are the same rule if they differ only in spacing and comments.
// Returns the rule with single spaces, or an empty string for a comment.
std::string normalized_rule(const std::string &line);

// Adds the lines that `rules` lacks, at its start or at its end.
std::string with_rules(const std::string &rules, const std::vector<std::string> &lines, bool first);

// Absent if `rules` does not have that rule.
std::optional<std::string> without_rule(const std::string &rules, const std::string &line);

// The rules of `text` that `other` lacks, normalized.
std::vector<std::string> rules_only_in(const std::string &text, const std::string &other);

// The settings that were added, removed or changed. Both texts are as ha_config_history stores them.
std::set<std::string> changed_settings(const std::string &before, const std::string &after);

// Both texts are as ha_config_history stores them. Returns `current`, in which `name` is set or unset as in `earlier`.
std::string with_setting_of(const std::string &earlier, const std::string &current, const std::string &name);

} // namespace pg_ha::cli
