// SPDX-License-Identifier: PostgreSQL
#include "rejoin_helper.hpp"

#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "driver/rejoin_journal.hpp"
#include "os/process.hpp"

#include <iostream>

namespace pg_ha::cli {

void check_rejoin_outcome(const std::string &state_directory) {
    const RejoinJournal journal = read_rejoin_journal(state_directory);
    if (journal.phase == RejoinPhase::done)
        return;
    throw Failure("the re-clone has failed: " + journal.text,
                  std::string(rejoin_unfinished(journal.phase) ? "" : "The server has its old data. ") +
                      "Fix the cause, and run the same command again.");
}

void run_rejoin_helper(const std::string &state_directory) {
    const os::Ran ran = os::run(
        {program_directory() + "/pg_ha_rejoin", "--state-directory", state_directory}, os::Echo::off,
        [](const std::string &line) {
            std::cout << "  " << line << std::flush;
            return os::Heard::a_line;
        },
        os::Family::group);
    if (ran.status != rejoin_exit_done && ran.status != rejoin_exit_given_up)
        throw Failure("pg_ha_rejoin has failed: " + os::last_lines(ran.output),
                      "Fix the cause, and run the same command again.");
    check_rejoin_outcome(state_directory);
}

} // namespace pg_ha::cli
