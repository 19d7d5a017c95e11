// SPDX-License-Identifier: PostgreSQL
//
// The options and the prompt of commands that destroy something.
#pragma once

#include "cli/command/command_line.hpp"

#include <string>

namespace pg_ha::cli {

struct Consent {
    bool yes = false;
    bool dry_run = false;

    void declare(CommandLine &line); // --yes and --dry-run

    // Returns if the user agrees, or in a dry run. Throws Failure otherwise, and without a terminal.
    void require(const std::string &question) const;
};

// The user's answer to a prompt.
std::string answer_of_user(); // a line from the terminal; throws os::Stopped at once if the process is interrupted

} // namespace pg_ha::cli
