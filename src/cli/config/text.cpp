// SPDX-License-Identifier: PostgreSQL
#include "text.hpp"

#include "os/strings.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr const char *blanks = " \t\r\n";

// A line that ends in a backslash continues on the next one. Each entry ends in a newline.
std::vector<std::string> entries_of(const std::string &text) {
    std::vector<std::string> entries;
    for (const std::string &line : os::lines_of(text)) {
        if (entries.empty() || !entries.back().ends_with("\\\n"))
            entries.emplace_back();
        entries.back() += line + "\n";
    }
    return entries;
}

template <class Keep> std::string entries_where(const std::string &text, const Keep &keep) {
    std::string kept;
    for (const std::string &entry : entries_of(text))
        if (keep(entry))
            kept += entry;
    return kept;
}

} // namespace

std::string normalized_rule(const std::string &line) {
    std::string rule;
    bool quoted = false;
    for (std::size_t at = 0; at < line.size() && (quoted || line[at] != '#'); at++) {
        if (line.compare(at, 2, "\\\n") == 0) {
            at++;
        } else if (quoted || std::string_view(blanks).find(line[at]) == std::string_view::npos) {
            quoted = quoted != (line[at] == '"');
            rule += line[at];
        } else if (!rule.ends_with(' ')) {
            rule += ' ';
        }
    }
    return os::trim(rule);
}

std::string with_rules(const std::string &rules, const std::vector<std::string> &lines, bool first) {
    std::string added;
    std::string kept = rules;
    for (const std::string &line : lines) {
        if (first) // a rule that is there already moves to the start
            kept = without_rule(kept, line).value_or(kept);
        if (!without_rule(kept + added, line))
            added += os::trim(line) + "\n";
    }
    return first ? added + kept : kept + added;
}

std::optional<std::string> without_rule(const std::string &rules, const std::string &line) {
    const std::string rule = normalized_rule(line);
    const auto is_other = [&rule](const std::string &entry) { return normalized_rule(entry) != rule; };
    if (std::ranges::all_of(entries_of(rules), is_other))
        return std::nullopt;
    return entries_where(rules, is_other);
}

std::vector<std::string> rules_only_in(const std::string &text, const std::string &other) {
    std::set<std::string> known = {""};
    for (const std::string &entry : entries_of(other))
        known.insert(normalized_rule(entry));
    std::vector<std::string> rules;
    for (const std::string &entry : entries_of(text))
        if (const auto [rule, is_new] = known.insert(normalized_rule(entry)); is_new)
            rules.push_back(*rule);
    return rules;
}

std::set<std::string> changed_settings(const std::string &before, const std::string &after) {
    const std::vector<std::string> entries = entries_of(before + after);
    std::set<std::string> names;
    for (const std::string &entry : entries)
        if (std::ranges::count(entries, entry) == 1)
            names.insert(entry.substr(0, entry.find(' ')));
    return names;
}

std::string with_setting_of(const std::string &earlier, const std::string &current, const std::string &name) {
    const auto sets_name = [prefix = name + " ="](const std::string &entry) { return entry.starts_with(prefix); };
    const std::string line = entries_where(earlier, sets_name);
    if (line == entries_where(current, sets_name))
        return current;
    return entries_where(current, [&sets_name](const std::string &entry) { return !sets_name(entry); }) + line;
}

} // namespace pg_ha::cli
