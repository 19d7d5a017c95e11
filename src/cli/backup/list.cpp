// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup list reads the repository itself, so it also works while the server is down.
#include "backup_json.hpp"
#include "cli/command/command_line.hpp"
#include "cli/output/table.hpp"
#include "client/failure.hpp"
#include "second_option.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

void print_backups(const Repository &repository, const RepositoryInfo &info) {
    std::cout << repository.description() << (repository.option("repo1-cipher-pass").empty() ? "" : ", encrypted")
              << "\n";
    if (const std::string others = other_versions_hint(info); !others.empty())
        std::cout << "This list is that of PostgreSQL " << info.postgres_major << "." << others << "\n";
    if (info.backups.empty()) {
        std::cout << "There is no backup yet. \"pg_hactl backup now"
                  << (repository.which() == Which::second ? " --second" : "") << "\" takes one.\n";
        return;
    }
    std::vector<std::vector<std::string>> rows = {
        {"label", "type", "finished", "duration", "timeline", "database", "stored", ""}};
    for (const Backup &backup : info.backups)
        rows.push_back({backup.label, backup.type, time_text(backup.stop),
                        std::to_string(backup.stop - backup.start) + " s", std::to_string(backup.timeline),
                        format_bytes(backup.database_bytes), format_bytes(backup.stored_bytes),
                        backup.has_page_errors ? "has damaged pages" : ""});
    std::cout << "\n" << format_table(rows) << "\nWAL: " << info.oldest_wal << " to " << info.newest_wal << "\n";
}

void print_backups_as_json(const Repository &repository, const RepositoryInfo &info) {
    Json backups = Json::array();
    for (const Backup &backup : info.backups)
        backups.push_back(backup_json(backup));
    std::cout << json_line({{"repository", repository.location()},
                            {"stanza", repository.stanza()},
                            {"encrypted", !repository.option("repo1-cipher-pass").empty()},
                            {"config_file", repository.config_file()},
                            {"postgres_major", info.postgres_major},
                            {"oldest_wal", text_or_null(info.oldest_wal)},
                            {"newest_wal", text_or_null(info.newest_wal)},
                            {"backups", backups}});
}

int list_backups(const std::string &directory, Which which, bool json) {
    const Repository repository = restore_source(find_local_server(directory), which);
    const RepositoryInfo info = read_stanza(repository);
    if (json)
        print_backups_as_json(repository, info);
    else
        print_backups(repository, info);
    return exit_done;
}

} // namespace

Action backup_list_command(CommandLine &line) {
    std::string directory;
    bool json = false;
    SecondOption second;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    second.declare(line);
    line.flag("json", json, "print one JSON object");
    line.parse({
        .description = "pg_hactl backup list shows the backups in the repository, the oldest first. It works on any\n"
                       "member, also while the server is down.",
        .usage = {"[-D DIRECTORY] [--second] [--json]"},
        .exit_status = "0 success, 1 the repository cannot be read, 4 invalid command line.",
    });
    return with_hints_for(second.which(), [directory = absolute_if_given(directory), second, json] {
        return list_backups(directory, second.which(), json);
    });
}

} // namespace pg_ha::cli
