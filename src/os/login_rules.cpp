// SPDX-License-Identifier: PostgreSQL
#include "login_rules.hpp"

#include "strings.hpp"

namespace pg_ha::os {

std::vector<std::string> entries_of(const std::string &text) {
    std::vector<std::string> entries;
    for (const std::string &line : lines_of(text)) {
        if (entries.empty() || !entries.back().ends_with("\\\n"))
            entries.emplace_back();
        entries.back() += line + "\n";
    }
    return entries;
}

std::string normalized_rule(const std::string &line) {
    std::string rule;
    bool quoted = false;
    for (std::size_t at = 0; at < line.size() && (quoted || line[at] != '#'); at++) {
        if (line.compare(at, 2, "\\\n") == 0) {
            at++;
        } else if (quoted || std::string_view(" \t\r\n").find(line[at]) == std::string_view::npos) {
            quoted = quoted != (line[at] == '"');
            rule += line[at];
        } else if (!rule.ends_with(' ')) {
            rule += ' ';
        }
    }
    return trim(rule);
}

std::string with_rules(const std::string &rules, const std::vector<std::string> &lines, bool first) {
    std::string added;
    std::string kept = rules;
    for (const std::string &line : lines) {
        if (first) // a rule that is there already moves to the start
            kept = without_rule(kept, line).value_or(kept);
        if (!without_rule(kept + added, line))
            added += trim(line) + "\n";
    }
    return first ? added + kept : kept + added;
}

std::optional<std::string> without_rule(const std::string &rules, const std::string &line) {
    const std::string rule = normalized_rule(line);
    std::vector<std::string> entries = entries_of(rules);
    if (std::erase_if(entries, [&rule](const std::string &entry) { return normalized_rule(entry) == rule; }) == 0)
        return std::nullopt;
    return join(entries, "");
}

} // namespace pg_ha::os
