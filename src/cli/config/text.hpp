// SPDX-License-Identifier: PostgreSQL
//
// Edits of the cluster's configuration as text. The servers validate the result.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct Assignment {
    std::string name;
    std::string value;

    bool operator==(const Assignment &) const = default;
};

// Reads NAME=VALUE, also as pasted from postgresql.conf: NAME = 'VALUE'. Absent if there is no name or no equal sign.
std::optional<Assignment> parse_assignment(const std::string &text);

// Two lines of pg_hba.conf or pg_ident.conf are the same rule if they differ only in spacing and comments.
// Returns the rule with single spaces, or an empty string for a comment.
std::string normalized_rule(const std::string &line);

// Adds the lines that `rules` lacks, at its start or at its end.
std::string with_rules(const std::string &rules, const std::vector<std::string> &lines, bool first);

// Absent if `rules` does not have that rule.
std::optional<std::string> without_rule(const std::string &rules, const std::string &line);

// Both texts are as ha_config_history stores them. Returns `current`, in which `name` is set or unset as in `earlier`.
std::string with_setting_of(const std::string &earlier, const std::string &current, const std::string &name);

} // namespace pg_ha::cli
