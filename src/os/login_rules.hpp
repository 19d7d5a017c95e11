// SPDX-License-Identifier: PostgreSQL
//
// Edits of lines of pg_hba.conf and pg_ident.conf as text. Nothing here checks whether a rule is valid.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace pg_ha::os {

// A line that ends in a backslash continues on the next one. Each entry ends in a newline.
std::vector<std::string> entries_of(const std::string &text);

// Two lines of pg_hba.conf or pg_ident.conf are the same rule if they differ only in spacing and comments.
// Returns the rule with single spaces, or an empty string for a comment.
std::string normalized_rule(const std::string &line);

// Adds the lines that `rules` lacks, at its start or at its end.
std::string with_rules(const std::string &rules, const std::vector<std::string> &lines, bool first);

// Absent if `rules` does not have that rule.
std::optional<std::string> without_rule(const std::string &rules, const std::string &line);

} // namespace pg_ha::os
