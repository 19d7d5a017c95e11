// SPDX-License-Identifier: PostgreSQL
//
// Finds the subcommand of a command line in a table, and prints the overview of that table.
#pragma once

#include "command_line.hpp"

#include <span>
#include <string_view>

namespace pg_ha::cli {

struct Subcommand {
    // One word, or several for a member of a group, such as "config show".
    std::string_view name;

    // Declares the options, parses and checks them. It must not contact a server or change a file.
    Action (*prepare)(CommandLine &line);

    // The line in the overview. It is empty for a subcommand that only the server or pg_hactl itself runs.
    std::string_view summary;

    // The heading above this line and the following ones.
    std::string_view task{};
};

// `arguments` do not include the program's name. Throws HelpText, or Failure with exit_misused.
Action dispatch(std::span<const Subcommand> table, std::vector<std::string> arguments);

} // namespace pg_ha::cli
