// SPDX-License-Identifier: PostgreSQL
#include "first_server.hpp"

#include "cli/host/programs.hpp"
#include "cli/member/host_member.hpp"
#include "cli/member/server_settings.hpp"
#include "confirmation.hpp"
#include "journal.hpp"
#include "member/kept_data.hpp"
#include "member/replacement.hpp"
#include "os/files.hpp"
#include "restored_copy.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

void check_is_new_host(const LocalServer &server) {
    if (os::exists(server.secret_file()) || find_host_member(server))
        throw Failure(server.name() + " is a member of a cluster",
                      "Omit --all-hosts-lost. If the member is beyond repair, stop it, and move its data and state "
                      "directories away.");
    if (holds_data(server))
        throw Failure(server.name() + " holds data",
                      "If this command has restored it, continue with \"pg_hactl create\". Otherwise stop it, and "
                      "move \"" +
                          server.directory + "\" away.");
    if (!server.debian.empty() && !server.exists())
        throw Failure(server.name() + " does not exist", "Create it with pg_createcluster.");
    check_may_control(server);
}

// pgBackRest has added a restore_command that names this run's paths.
void remove_traces_of_recovery(const std::string &copy) {
    for (const char *name : {"/pg_ha.echo", "/pg_ha.members"})
        os::remove_tree(copy + name);
    const std::string file = copy + "/postgresql.auto.conf";
    os::write_file(file, without_settings(os::read_for_edit(file), {"restore_command"}));
}

void install_first_server(const LocalServer &server) {
    move_contents_in(restored_copy_directory(server), os::real_path(server.directory));
    remove_kept_directory(restore_directory(server));
}

void report_next_steps(const std::string &repository) {
    std::cout << "\nThe data is restored, and the server is stopped. Next:\n"
              << "- Make it the primary of a new cluster: pg_hactl create\n"
              << "- Resume the backups: pg_hactl backup setup --repository " << repository << "\n";
}

} // namespace

int restore_first_server(const ClusterRestoreOptions &options, const LocalServer &server) {
    if (os::exists(restored_copy_directory(server) + ".partial") && !options.dry_run) {
        const Fd lock = lock_restore(server);
        std::cout << "finishing the restore of an earlier run\n";
        install_first_server(server);
        report_next_steps("LOCATION");
        return exit_done;
    }
    check_is_new_host(server);
    const Repository repository = host_repository(server);
    const TargetTime time = parse_target_time(options.time, current_instant());
    const RestorePlan plan = plan_restore(repository, {.time = time, .chosen_timeline = options.timeline});
    os::make_directory(server.directory, 0700);
    const Fd lock = lock_restore(server);
    check_has_no_stale_tablespace(server.directory);
    check_disk_space(plan, server.directory, "Free disk space there.", os::tree_bytes(restore_directory(server)));
    print_warnings(plan);
    std::cout << "This restores " << server.name() << " to " << describe_goal(plan) << ".\n"
              << "It cannot stop the old members. If one of them still runs, there will be two clusters.\n";
    if (!is_confirmed(options, repository.stanza()))
        return exit_done;

    make_restored_copy(server, repository, plan,
                       {.newest_timeline = newest_archived_timeline(repository), .is_beside_member = false});
    const std::string copy = restored_copy_directory(server);
    remove_traces_of_recovery(copy);
    install_tablespaces(copy + "/pg_tblspc", server.directory, tablespaces_here(copy));
    stop_host_server(server);
    check_is_new_host(server);
    set_new_server_aside(server.directory);
    install_first_server(server);
    report_next_steps(shell_argument(repository.location()));
    return exit_done;
}

} // namespace pg_ha::cli
