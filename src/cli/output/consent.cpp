// SPDX-License-Identifier: PostgreSQL
#include "consent.hpp"

#include "client/failure.hpp"
#include "os/process.hpp"
#include "sign_of_life.hpp"

#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

void Consent::declare(CommandLine &line) {
    line.flag("yes,y", yes, "do not prompt for confirmation");
    line.flag("dry-run", dry_run, "only show what would be done");
}

void Consent::require(const std::string &question) const {
    if (yes || dry_run)
        return;
    if (::isatty(STDIN_FILENO) == 0)
        throw Failure("this command needs confirmation, and there is no terminal",
                      "Nothing has been changed. Run the same command with --yes.");
    std::cout << question << " [y/N] " << std::flush;
    if (const std::string answer = answer_of_user(); answer != "y" && answer != "Y" && answer != "yes")
        throw Failure("not confirmed", "Nothing has been changed.");
}

std::string answer_of_user() {
    std::string line;
    for (char c = 0; ::read(STDIN_FILENO, &c, 1) == 1 && c != '\n' && c != '\r';)
        line += c;
    note_end_of_prompt();
    os::leave_if_stopped();
    return line;
}

} // namespace pg_ha::cli
