// SPDX-License-Identifier: PostgreSQL
//
// Also pg_hactl backup record, for a run that could not record its own end.
#include "record.hpp"

#include "cli/command/command_line.hpp"
#include "repository.hpp"
#include "second_option.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

template <class Number> std::optional<std::string> number_argument(const std::optional<Number> &value) {
    return value ? std::optional(std::to_string(*value)) : std::nullopt;
}

// An error may quote names in any encoding, and the server refuses what its own cannot hold.
std::string ascii_line(std::string text) {
    std::ranges::replace(text, '\n', ' ');
    std::ranges::replace_if(
        text, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
    return text;
}

int record_failure(const std::string &directory, Which which, const std::string &kind, const std::string &reason) {
    Cluster cluster(find_local_server(directory).conninfo(), Cluster::Sql::any);
    Connection local = cluster.connect();
    const RunRecord run = {.repository = require_repository_id(local.session, which),
                           .kind = kind,
                           .outcome = "failed",
                           .member = local.name,
                           .detail = reason};
    return record_run(cluster, run) ? exit_done : exit_failed;
}

} // namespace

bool record_run(Cluster &cluster, const RunRecord &run) {
    try {
        Connection primary = cluster.primary();
        cluster.call(primary, "backup_record",
                     {run.repository, run.kind, run.outcome, run.member, run.label, number_argument(run.seconds),
                      number_argument(run.restore_seconds), number_argument(run.restorable_from),
                      ascii_line(run.detail)});
        return true;
    } catch (const Failure &failure) {
        std::cerr << "WARNING:  could not record the result: " << failure.what() << "\n";
        return false;
    }
}

Action backup_record_command(CommandLine &line) {
    std::string directory, kind, reason;
    SecondOption second;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    second.declare(line);
    line.option("type", "TYPE", kind, "full, diff, incr, or verify for a restore test");
    line.option("reason", "TEXT", reason, "why the run has failed");
    line.parse({
        .description = "pg_hactl backup record adds a failed run on this host to ha_backup_history. The server\n"
                       "runs it after a scheduled backup or restore test has hung or was killed.",
        .usage = {"[-D DIRECTORY] [--second] --type TYPE --reason TEXT"},
        .exit_status = "0 success, 1 not recorded, 3 the server is unreachable, 4 invalid command line.",
    });
    if (kind != "full" && kind != "diff" && kind != "incr" && kind != "verify")
        line.misuse("--type must be full, diff, incr or verify");
    if (reason.empty())
        line.misuse("--reason is required");
    return [directory = absolute_if_given(directory), second, kind, reason] {
        return record_failure(directory, second.which(), kind, reason);
    };
}

} // namespace pg_ha::cli
