// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup rehearse restores as after the loss of all hosts. It must never connect to a member, write to the
// repository, or leave anything on the host: even the repository's configuration is in the scratch directory.
#include "data_check.hpp"
#include "repository_arguments.hpp"
#include "scratch.hpp"

#include "cli/host/account.hpp"
#include "cli/output/json.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr const char *rehearsal_suffix = ".rehearsal";

struct RehearsalOptions : RepositoryArguments {
    std::string data_directory;
    std::string parent;
    RestoreGoal goal;
    bool json = false;
};

struct Rehearsal {
    RestorePlan plan;
    Recovered recovered;
    CheckedData checked;
};

// A spare host has no data directory beside which the copy could go.
LocalServer rehearsal_host(const RehearsalOptions &options) {
    if (options.changes.location.empty() || !options.data_directory.empty())
        return find_local_server(options.data_directory);
    if (os::is_root())
        work_as(user_named("postgres"));
    return {"/var/tmp/pg_ha", "", ""};
}

Repository rehearsal_repository(const RehearsalOptions &options, const LocalServer &host, const std::string &scratch) {
    if (options.changes.location.empty())
        return restore_source(host, options.goal.overrides.second.which());
    return install_repository(options.repository_in(scratch + "/state"), scratch + "/state");
}

void rehearse(const RehearsalOptions &options, Rehearsal &result) {
    const LocalServer host = rehearsal_host(options);
    Scratch scratch(scratch_path(host, options.parent, rehearsal_suffix));
    scratch.clear();
    PrivateServer &server = scratch.server();
    const Repository repository = rehearsal_repository(options, host, server.directory());
    require_reachable(repository);
    read_named_stanza(repository);
    result.plan = plan_restore(repository, options.goal);
    print_warnings(result.plan);
    check_disk_space(result.plan, server.directory(), "Free some space, or name another file system with --directory.");
    result.recovered = recover(repository, result.plan, server, {});
    result.checked = check_data(server, result.recovered.backup, true);
    if (!result.plan.skipped.empty() || result.recovered.backup.label != result.plan.backup.label)
        throw Failure("a backup is damaged, although the older backup " + result.recovered.backup.label + " restores",
                      "Run \"pg_hactl backup now\" on the primary.");
}

Json rehearsal_json(const Rehearsal &result, const std::string &error) {
    const Recovered &recovered = result.recovered;
    const auto if_checked = [&](const Json &value) { return result.checked.databases > 0 ? value : Json(); };
    return recovered.summary.added_to({{"outcome", error.empty() ? "ok" : "failed"},
                                       {"backup", text_or_null(recovered.backup.label)},
                                       {"timeline", if_checked(result.plan.lineage.timeline)},
                                       {"restore_seconds", if_checked(recovered.seconds())},
                                       {"replay_seconds", if_checked(recovered.replay_seconds)},
                                       {"check_seconds", if_checked(result.checked.seconds)},
                                       {"wal_bytes", if_checked(recovered.wal_bytes)},
                                       {"databases", if_checked(result.checked.databases)},
                                       {"error", text_or_null(error)}});
}

int run_rehearsal(RehearsalOptions options) {
    options.read_secrets();
    Rehearsal result;
    try {
        rehearse(options, result);
    } catch (const std::runtime_error &error) {
        if (options.json)
            std::cout << json_line(rehearsal_json(result, error.what()));
        throw;
    }
    if (options.json) {
        std::cout << json_line(rehearsal_json(result, ""));
        return exit_done;
    }
    std::cout << describe_test(result.recovered, result.checked);
    std::cout << "The rehearsal has passed, and its copy is removed.\n";
    return exit_done;
}

} // namespace

Action backup_rehearse_command(CommandLine &line) {
    RehearsalOptions options;
    std::string time = "latest";
    options.declare(line);
    line.option("to", "TIME", time, "as for pg_hactl restore (default: latest)");
    line.option("timeline", "N", options.goal.chosen_timeline,
                "follow timeline N (default: the cluster's at that time)");
    options.goal.overrides.declare(line);
    line.option("directory", "PARENT", options.parent,
                "make the copy in PARENT (default: /var/tmp, or without --repository beside the data directory)");
    line.option("pgdata,D", "DIRECTORY", options.data_directory, local_directory_help);
    line.flag("json", options.json, "print the result as one JSON object");
    line.parse({
        .description = "pg_hactl backup rehearse practices a restore after the loss of all hosts. It restores a copy,\n"
                       "checks it with pg_amcheck, reports the time taken, and removes it. It works on any host that\n"
                       "can read the repository, and neither writes there nor contacts the cluster.",
        .usage = {"--repository LOCATION [--stanza NAME] [--secrets FILE] [--to TIME]", "[-D DIRECTORY] [--to TIME]"},
        .exit_status =
            "0 the rehearsal has passed, 1 it has failed or found a damaged backup,\n4 invalid command line.",
    });
    options.check(line);
    options.goal.overrides.finish(line);
    const Which which = options.goal.overrides.second.which();
    RepositoryArguments::check_names_source(line, which);
    options.goal.time = parse_target_time(time, current_instant());
    options.data_directory = absolute_if_given(options.data_directory);
    options.parent = absolute_if_given(options.parent);
    return with_hints_for(which, [options] { return run_rehearsal(options); });
}

} // namespace pg_ha::cli
