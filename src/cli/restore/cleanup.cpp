// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restore cleanup: removes the data that restores of the cluster have kept, on all members.
//
// It must never remove anything while a restore is unfinished on any member.
#include "cli/backup/writer.hpp"
#include "cli/output/consent.hpp"
#include "cli/host/host_member.hpp"
#include "client/failure.hpp"
#include "former_settings.hpp"
#include "member_steps.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct CleanupOptions {
    std::string directory;
    std::string command;
    std::vector<std::string> without;
    Consent consent;
};

// The old data is gone by now, and a repetition makes up for a failure.
void release_backups(const LocalServer &server, const std::string &cluster) {
    try {
        release_way_back(host_repository(server), cluster, server);
    } catch (const Failure &failure) {
        std::cerr << "WARNING:  the backups for going back do not expire yet: " << failure.what() << "\n";
    }
}

int run_cleanup(const CleanupOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const HostMember own = restorable_member(server);
    const RestoreHosts hosts(server, own.name(), options.command, options.directory);
    std::vector<RestoreMember> members = former_cluster(own).members;
    std::erase_if(members, [&options](const RestoreMember &member) {
        return member.is_witness || std::ranges::count(options.without, member.name) > 0;
    });
    StepRequest request = {MemberStep::list_old_data, "", "", to_string(own.state.configuration.cluster)};
    bool has_any = false;
    for (const RestoreMember &member : members)
        for (const std::string &directory : hosts.take(member, request).old_data) {
            std::cout << member.name << ": " << directory << "\n";
            has_any = true;
        }
    // Without old data there is no prompt.
    const bool has_backups = newest_repository(own.state_directory).has_value();
    const bool releases = has_backups && (has_any || options.consent.yes);
    if (has_backups)
        std::cout << (releases ? "Afterwards" : "With --yes")
                  << ", the backups that are kept only for going back may expire.\n";
    if (has_any)
        options.consent.require("Remove these directories permanently?");
    request.kind = MemberStep::remove_old_data;
    if (!options.consent.dry_run)
        for (const RestoreMember &member : members)
            (void)hosts.take(member, request);
    if (releases && !options.consent.dry_run)
        release_backups(server, request.cluster);
    if (!has_any)
        std::cout << "no member has old data\n";
    else if (!options.consent.dry_run)
        std::cout << "removed the old data\n";
    return exit_done;
}

} // namespace

Action restore_cleanup_command(CommandLine &line) {
    CleanupOptions options;
    line.option("pgdata,D", "DIRECTORY", options.directory, local_directory_help);
    declare_member_command(line, options.command);
    line.option("without", "NAME", options.without, "leave out this member; can be repeated");
    options.consent.declare(line);
    line.parse({
        .description = "pg_hactl restore cleanup removes the old data that \"pg_hactl restore --cluster\" has kept,\n"
                       "on all members. It is safe to run the command again.",
        .usage = {"[--yes | --dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 3 a member is unreachable,\n"
                       "4 invalid command line.",
    });
    check_member_command(line, options.command);
    options.directory = absolute_if_given(options.directory);
    return [options] { return run_cleanup(options); };
}

} // namespace pg_ha::cli
