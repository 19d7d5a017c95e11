// SPDX-License-Identifier: PostgreSQL
#include "text.hpp"

#include "os/login_rules.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

template <class Keep> std::string entries_where(const std::string &text, const Keep &keep) {
    std::string kept;
    for (const std::string &entry : os::entries_of(text))
        if (keep(entry))
            kept += entry;
    return kept;
}

} // namespace

std::vector<std::string> rules_only_in(const std::string &text, const std::string &other) {
    std::set<std::string> known = {""};
    for (const std::string &entry : os::entries_of(other))
        known.insert(os::normalized_rule(entry));
    std::vector<std::string> rules;
    for (const std::string &entry : os::entries_of(text))
        if (const auto [rule, is_new] = known.insert(os::normalized_rule(entry)); is_new)
            rules.push_back(*rule);
    return rules;
}

std::set<std::string> changed_settings(const std::string &before, const std::string &after) {
    const std::vector<std::string> entries = os::entries_of(before + after);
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
