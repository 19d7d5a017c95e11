// SPDX-License-Identifier: PostgreSQL
#include "scratch_restore.hpp"

#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/recovery.hpp"
#include "cli/backup/restore_point.hpp"
#include "cli/backup/scratch.hpp"
#include "cli/command/refusals.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "driver/repository_file.hpp"
#include "os/files.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr const char *scratch_suffix = ".scratch";

// The other settings of roles and databases stay, for pg_dump to find.
constexpr const char *forget_preloaded_libraries =
    "UPDATE pg_db_role_setting SET setconfig = NULLIF(ARRAY(SELECT s FROM unnest(setconfig) s"
    " WHERE s !~* '^(session|local)_preload_libraries='), '{}')";

// Plans the restore, and asks the primary for its newest WAL at most once.
class Planner {
public:
    Planner(const LocalServer &host, const Repository &repository, const ScratchRestoreOptions &options)
        : repository_(repository), cluster_(host.conninfo()), goal_{.time = options.time,
                                                                    .chosen_timeline = options.timeline,
                                                                    .overrides = options.overrides} {
        if (repository.id == host.setting(setting_of(repository.which()))) // the cluster archives to no other one
            goal_.cluster_timeline = cluster_timeline(cluster_);
    }

    RestorePlan plan() {
        try {
            return plan_restore(repository_, goal_);
        } catch (const NotArchivedYet &) {
            if (std::optional<RestorePlan> longer = extend(goal_.chosen_timeline))
                return *longer;
            throw;
        }
    }

    // `timeline` is that of the plan so far, or 0.
    std::optional<RestorePlan> extend(std::uint32_t timeline) {
        const bool is_written = goal_.cluster_timeline != 0 && (timeline == 0 || timeline == goal_.cluster_timeline);
        if (goal_.point || !is_written || !read_stanza(repository_).is_last_system()) // not after a major upgrade
            return std::nullopt;
        std::cerr << "waiting for the primary to archive its current WAL file\n";
        goal_.point = archive_restore_point_if_possible(cluster_, repository_);
        return goal_.point ? std::optional(plan_restore(repository_, goal_)) : std::nullopt;
    }

    // The restored data is of use even if the primary cannot archive.
    std::optional<RestorePlan> extend_if_possible(std::uint32_t timeline) {
        try {
            return extend(timeline);
        } catch (const Failure &failure) {
            std::cerr << "WARNING:  " << failure.what() << "\n";
            goal_.point.reset();
            return std::nullopt;
        }
    }

    [[nodiscard]] bool has_all_wal() const { return goal_.point.has_value(); }

private:
    const Repository &repository_;
    Cluster cluster_;
    RestoreGoal goal_;
};

// Only the primary's own host is sure to admit a superuser.
std::string restore_on_primary(const LocalServer &host) {
    std::string place = "ssh PRIMARY ", port = host.conninfo().get("port");
    Refusals().check([&] {
        Connection local = Cluster(host.conninfo(), Cluster::Sql::any).connect();
        const Answer primary = local.session.ask("SELECT *, " + local.schema + "ha_is_primary() AS here FROM " +
                                                 local.schema + "ha_primary()");
        if (primary.get(0, "host")) {
            place = primary.is_true(0, "here") ? "" : "ssh " + shell_argument(primary.text(0, "host")) + " ";
            port = primary.text(0, "port");
        }
    });
    return place + "sudo -u " + shell_argument(system_user_name()) + " pg_restore -1 -p " + port + " -d DATABASE";
}

std::string instructions(const ScratchRestoreOptions &options, const LocalServer &host, const Conninfo &login) {
    const std::string address = "-h " + shell_argument(login.get("host")) + " -p " + login.get("port") + " -U " +
                                shell_argument(login.get("user"));
    const std::string place = (options.data_directory.empty() ? "" : " -D " + shell_argument(options.data_directory)) +
                              (options.parent.empty() ? "" : " --directory " + shell_argument(options.parent));
    return "\nConnect, as root or as the server's user:\n  psql " + address + " DATABASE\n" +
           "Copy a dropped table back to the primary, as root:\n  pg_dump " + address +
           " -Fc -Z0 -t TABLE DATABASE | " + restore_on_primary(host) + "\n" +
           "For a partitioned table, add -t for each partition, or no row is copied.\n" +
           "Then add the table to its publications, and recreate the views and foreign keys that referred to it.\n" +
           "Stop the scratch server and remove it:\n  pg_hactl restore --remove" + place + "\n";
}

} // namespace

int open_scratch_server(const ScratchRestoreOptions &options) {
    if (!options.time.is_latest)
        std::cerr << "target time: " << describe_instant(options.time.instant, current_instant()) << "\n";
    const LocalServer host = find_local_server(options.data_directory);
    const Repository repository = restore_source(host, options.overrides.second.which());
    // pg_dump writes values of the type money as lc_monetary has them, and the primary must read them alike.
    const ServerSettings settings = {{"default_transaction_read_only", "on"},
                                     {"timezone", host.setting("timezone").value_or("UTC")},
                                     {"lc_monetary", host.setting("lc_monetary").value_or("C")}};
    Scratch scratch(scratch_path(host, options.parent, scratch_suffix));
    PrivateServer &server = scratch.server();

    // A refusal leaves the earlier scratch server running.
    scratch.keep(scratch.has_copy());
    Planner planner(host, repository, options);
    const RestorePlan plan = planner.plan();
    print_warnings(plan);
    check_disk_space(plan, server.directory(), "Free some space, or name another file system with --directory.",
                     os::tree_bytes(server.directory()));
    if (scratch.has_copy())
        std::cerr << "removing the earlier scratch server\n";
    scratch.keep(false);
    scratch.clear();

    const Recovered recovered =
        recover(repository, plan, server,
                {.extend = [&] { return planner.extend_if_possible(plan.lineage.timeline); }, .host = &host});
    server.run_single_user(forget_preloaded_libraries);
    const Conninfo login = server.conninfo(server.superuser(), "postgres");
    server.configure(settings);
    server.start_detached();
    scratch.keep(true);

    const bool may_lack_commits =
        recovered.reached_end_of_archive && (!planner.has_all_wal() || options.overrides.accepts_data_loss);
    const std::string time = options.time.is_latest ? "" : format_instant(options.time.instant);
    if (may_lack_commits && !time.empty())
        std::cerr
            << "WARNING:  the archive has no commit after that time, so the copy lacks any that was not archived\n";
    if (options.json)
        std::cout << json_line(recovered.summary.added_to({{"time", text_or_null(time)},
                                                           {"backup", recovered.backup.label},
                                                           {"timeline", plan.lineage.timeline},
                                                           {"end_of_archive", may_lack_commits},
                                                           {"directory", server.directory()},
                                                           {"host", login.get("host")},
                                                           {"port", number(login.get("port"))},
                                                           {"user", login.get("user")}}));
    else
        std::cout << "A scratch server has the data as of " << (time.empty() ? "the end of the archive" : time)
                  << " (backup " << recovered.backup.label << ", timeline " << plan.lineage.timeline << ").\n"
                  << recovered.summary.text() << instructions(options, host, login);
    return exit_done;
}

int remove_scratch_server(const ScratchRestoreOptions &options) {
    const std::string path = scratch_path(find_local_server(options.data_directory), options.parent, scratch_suffix);
    const bool exists = os::exists(path);
    if (exists)
        Scratch(path).clear();
    if (options.json)
        std::cout << json_line({{"directory", path}, {"removed", exists}});
    else
        std::cout << (exists ? "Removed the scratch server in " : "There is no scratch server in ") << path << ".\n";
    return exit_done;
}

} // namespace pg_ha::cli
