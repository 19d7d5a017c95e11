// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup check plans a restore from the repository alone, and corrects ha_backups. A recorded
// failure starts a full backup, so a repository that merely cannot be read must never be recorded as one.
#include "check.hpp"

#include "cli/command/command_line.hpp"
#include "cli/output/table.hpp"
#include "primary_host.hpp"
#include "record.hpp"
#include "second_option.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

// ha_backups follows the history up to a second later, and a backup may just have expired its predecessor.
Answer read_reported(Connection &local, Which which) {
    return local.session.ask("SELECT pg_catalog.date_part('epoch', restorable_from)::pg_catalog.int8 AS since,"
                             " (SELECT label FROM " +
                             local.schema + sql_name_for(which, "backup_runs") +
                             "() WITH ORDINALITY WHERE outcome = 'ok'"
                             " AND kind IN ('full', 'diff', 'incr') ORDER BY ordinality DESC LIMIT 1) FROM " +
                             local.schema + sql_name_for(which, "backups"));
}

int check_repository(const std::string &directory, Which which, bool is_scheduled) {
    PrimaryHost host(directory, which);
    if (!host.lock(is_scheduled))
        return exit_done;
    const Answer reported = read_reported(host.local(), which);
    host.claim();
    const auto [backups, since, problem] = host.read_archive_view().span();
    const std::string reason = problem.empty() ? "" : ": " + problem;
    RunRecord run = {host.repository().id, "check", "ok", host.member()};
    if (reported.get(0, "since") && std::ranges::count(backups, reported.text(0, "label"), &Backup::label) == 0) {
        run.outcome = "failed";
        const std::string text =
            "backup " + reported.text(0, "label") + " or WAL after it is missing from the repository";
        run.detail = problem.empty() ? text : problem;
        record_run(host.cluster(), run);
        throw Failure(text + reason, "Check the storage and archive_command. Then run \"pg_hactl backup now\".");
    }
    if (backups.empty())
        throw Failure("no backup can be restored up to the present" + reason, "Run \"pg_hactl backup now\".");
    run.restorable_from = since;
    if (reported.get(0, "since") && reported.text(0, "since") != std::to_string(since))
        record_run(host.cluster(), run);
    if (!is_scheduled)
        std::cout << "The repository has backups and all archived WAL since " << time_text(since) << ".\n";
    return exit_done;
}

} // namespace

void refresh_backup_status(const std::string &data_directory, Which which) {
    try {
        check_repository(data_directory, which, true);
    } catch (const std::runtime_error &error) {
        std::cerr << "WARNING:  the check of the repository has not passed: " << error.what() << "\n";
    }
}

Action backup_check_command(CommandLine &line) {
    std::string directory;
    bool is_scheduled = false;
    SecondOption second;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    second.declare(line);
    line.flag("scheduled", is_scheduled, "print only errors, and do nothing if a backup is running");
    line.parse({
        .description = "pg_hactl backup check confirms that the repository has each file that a restore of the last\n"
                       "backup needs, and corrects the restorable time span. Run it on the primary's host. The backup\n"
                       "schedule also runs it, every 15 minutes.",
        .usage = {"[-D DIRECTORY] [--second]"},
        .exit_status = "0 success, 1 something is missing or unreadable, 2 no primary,\n"
                       "3 the server is unreachable, 4 invalid command line.",
    });
    return with_hints_for(second.which(), [directory = absolute_if_given(directory), second, is_scheduled] {
        return check_repository(directory, second.which(), is_scheduled);
    });
}

} // namespace pg_ha::cli
