// SPDX-License-Identifier: PostgreSQL
#include "dispatch.hpp"

#include "core/version.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// Whether the subcommand is `words` or a member of the group `words`.
bool begins_with(const Subcommand &subcommand, const std::string &words) {
    return words.empty() || subcommand.name == words || subcommand.name.starts_with(words + " ");
}

// contrib/completion and debian/manpage read the names from these lines: two spaces end a name.
std::string overview(std::span<const Subcommand> table, const std::string &group) {
    std::size_t width = 0;
    for (const Subcommand &subcommand : table)
        width = std::max(width, subcommand.name.size());
    std::string text = "pg_hactl sets up, monitors and operates a pg_ha cluster.\n\nUsage:\n";
    for (const Subcommand &subcommand : table) {
        if (!begins_with(subcommand, group))
            continue;
        text.append("  pg_hactl ").append(subcommand.name).append(width - subcommand.name.size() + 2, ' ');
        text.append(subcommand.summary).append("\n");
    }
    return text + "\n\"pg_hactl SUBCOMMAND --help\" shows the options of a subcommand.\n\n"
                  "Exit status: 0 success (status: healthy), 1 failure (status: degraded), 2 no primary,\n"
                  "3 no server reachable, 4 invalid command line.\n";
}

} // namespace

Action dispatch(std::span<const Subcommand> table, const std::vector<std::string> &arguments) {
    // The name is the longest run of leading arguments with which an entry of the table begins.
    std::string name;
    std::string longer;
    auto rest = arguments.begin();
    for (; rest != arguments.end(); ++rest) {
        longer = name.empty() ? *rest : name + " " + *rest;
        if (rest->empty() || std::ranges::none_of(table, [&](const auto &entry) { return begins_with(entry, longer); }))
            break;
        name = longer;
    }
    if (const auto found = std::ranges::find(table, name, &Subcommand::name); found != table.end()) {
        CommandLine line(name, {rest, arguments.end()});
        return found->prepare(line);
    }
    if (rest == arguments.end())
        misuse("no subcommand was given", name);
    if (*rest == "--help")
        throw HelpText{overview(table, name)};
    if (*rest == "--version" && name.empty())
        throw HelpText{std::string("pg_hactl (pg_ha) ") + library_version + "\n"};
    misuse("there is no subcommand \"" + longer + "\"", name);
}

} // namespace pg_ha::cli
