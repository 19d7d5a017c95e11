// SPDX-License-Identifier: PostgreSQL
//
// The command line of pg_hactl restore.
#include "cluster_restore.hpp"
#include "scratch_restore.hpp"

#include "cli/host/local_server.hpp"
#include "cli/command/command_line.hpp"

namespace pg_ha::cli {

Action restore_command(CommandLine &line) {
    ScratchRestoreOptions options;
    std::string time;
    bool removes = false;
    bool is_cluster = false;
    ClusterRestoreOptions cluster;
    line.option("to", "TIME", time, R"(such as "2026-12-27 14:05", "yesterday 2pm", "10 minutes ago" or "latest")");
    line.option("pgdata,D", "DIRECTORY", options.data_directory, local_directory_help);
    line.flag("json", options.json,
              "print the result as one JSON object; with --cluster, its outcome is checked, "
              "done, done_earlier, refused or unfinished");
    line.section("To choose the source");
    line.option("timeline", "N", options.timeline, "follow timeline N (default: the cluster's at that time)");
    options.overrides.declare(line);
    line.section("For a scratch server");
    line.option("directory", "PARENT", options.parent, "make the copy in PARENT (default: beside the data directory)");
    line.flag("remove", removes, "stop the scratch server and remove its data");
    line.section("To restore the cluster");
    // debian/pg_hactl needs the second name.
    line.flag("cluster,all-members", is_cluster, "restore all members, and keep their old data");
    cluster.declare(line);
    line.parse({
        .description = "pg_hactl restore opens a scratch server on this host, with the data as it was at TIME. It\n"
                       "replaces an earlier scratch server, and changes no data in the cluster. A time without a\n"
                       "zone is in this host's time zone.\n\n"
                       "With --cluster, it takes all members back to TIME instead, and this host's member becomes\n"
                       "the primary. After an interruption, run the same command again.",
        .usage = {"--to TIME [--timeline N] [-D DIRECTORY] [--directory PARENT] [--json]",
                  "--remove [-D DIRECTORY] [--directory PARENT]",
                  "--cluster --to TIME [--confirm NAME] [--command COMMAND] [OPTION]...",
                  "--cluster --all-hosts-lost --to TIME --repository LOCATION [OPTION]..."},
        .exit_status = "0 success, 1 failure, 3 a member is unreachable,\n"
                       "4 invalid command line or ambiguous time.",
    });
    options.data_directory = absolute_if_given(options.data_directory);
    options.overrides.finish(line);
    options.parent = absolute_if_given(options.parent);
    if (removes == line.given("to"))
        line.misuse("give either --to or --remove");
    cluster.check(line, is_cluster);
    RepositoryArguments::check_names_source(line, options.overrides.second.which());
    if (is_cluster && (removes || line.given("directory")))
        line.misuse("--cluster cannot be combined with --remove or --directory");
    if (removes)
        return [options] { return remove_scratch_server(options); };
    options.time = parse_target_time(time, current_instant());
    if (is_cluster) {
        cluster.directory = options.data_directory;
        cluster.overrides = options.overrides;
        cluster.json = options.json;
        cluster.time = time;
        cluster.timeline = options.timeline;
        return [cluster] { return restore_cluster(cluster); };
    }
    return with_hints_for(options.overrides.second.which(), [options] { return open_scratch_server(options); });
}

} // namespace pg_ha::cli
