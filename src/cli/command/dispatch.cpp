// SPDX-License-Identifier: PostgreSQL
#include "dispatch.hpp"

#include "client/failure.hpp"
#include "core/version.hpp"

#include <algorithm>
#include <numeric>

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
    std::string text =
        "pg_hactl sets up, monitors and operates a pg_ha cluster.\n\nUsage: pg_hactl SUBCOMMAND [OPTION]...\n";
    std::string_view heading = "Subcommands";
    for (const Subcommand &subcommand : table) {
        if (!subcommand.task.empty())
            heading = subcommand.task;
        if (!begins_with(subcommand, group) || subcommand.summary.empty())
            continue;
        if (!heading.empty())
            text.append("\n").append(heading).append(":\n");
        heading = "";
        text.append("  pg_hactl ").append(subcommand.name).append(width - subcommand.name.size() + 2, ' ');
        text.append(subcommand.summary).append("\n");
    }
    return text + "\n\"pg_hactl help SUBCOMMAND\" shows the options of a subcommand.\n\n"
                  "Exit status: 0 success (status: healthy), 1 failure (status: degraded), 2 no primary,\n"
                  "3 no server reachable, 4 invalid command line.\n";
}

// Levenshtein's distance.
std::size_t edits_between(std::string_view one, std::string_view other) {
    std::vector<std::size_t> row(other.size() + 1);
    std::iota(row.begin(), row.end(), 0);
    for (const char letter : one) {
        std::size_t diagonal = row[0]++;
        for (std::size_t at = 1; at < row.size(); at++) {
            const std::size_t replaced = diagonal + (letter == other[at - 1] ? 0 : 1);
            diagonal = row[at];
            row[at] = std::min({replaced, row[at] + 1, row[at - 1] + 1});
        }
    }
    return row.back();
}

// `group` is the part of `typed` that is right. Empty if no name is near.
std::string nearest_name(std::span<const Subcommand> table, const std::string &group, const std::string &typed) {
    std::string nearest;
    std::size_t least = 2 + (typed.size() - group.size()) / 5;
    for (const Subcommand &subcommand : table) {
        const std::string_view name = subcommand.name.substr(0, subcommand.name.find(' ', group.size() + 1));
        if (const std::size_t edits = edits_between(typed, name); edits < least && !subcommand.summary.empty()) {
            nearest = name;
            least = edits;
        }
    }
    return nearest;
}

} // namespace

Action dispatch(std::span<const Subcommand> table, std::vector<std::string> arguments) {
    if (!arguments.empty() && arguments.front() == "help") {
        arguments.erase(arguments.begin());
        arguments.emplace_back("--help");
    }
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
    const std::string error = "there is no subcommand \"" + longer + "\"";
    if (const std::string nearest = nearest_name(table, name, longer); !nearest.empty())
        throw Failure(error, "Perhaps you meant \"pg_hactl " + nearest + "\".", exit_misused);
    misuse(error, name);
}

} // namespace pg_ha::cli
