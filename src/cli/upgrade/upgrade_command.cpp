// SPDX-License-Identifier: PostgreSQL
//
// The command lines of "pg_hactl upgrade" and "pg_hactl upgrade cleanup".
//
// The cleanup must never remove anything while an upgrade or a rollback is unfinished on any member.
#include "cluster_upgrade.hpp"
#include "debian_move.hpp"
#include "member/kept_data.hpp"
#include "os/files.hpp"
#include "rollback.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr const char *upgrade_exit_status = "0 success, 1 refused or failed, 3 a member is unreachable,\n"
                                            "4 invalid command line.";

using UpgradeWork = void (*)(const LocalServer &, const UpgradeOptions &);

// A dry run takes no lock, so that it does not stand in the way of a real run.
int run_locked(const UpgradeOptions &options, UpgradeWork work) {
    const LocalServer server = find_renamed_server(options.directory);
    if (!server.exists())
        throw Failure("\"" + server.config_file + "\" does not exist",
                      "Name the member's data directory with -D, or Debian's cluster with PGCLUSTER.");
    const UpgradeHost host(server);
    if (options.consent.dry_run) {
        host.files.check_no_command_runs();
        work(server, options);
        return exit_done;
    }
    const Fd lock = host.files.lock_command();
    const auto remove_unused_lock = [&host] {
        if (!os::exists(host.path("member")))
            remove_kept_directory(host.files.directory());
    };
    try {
        work(server, options);
    } catch (const Failure &) {
        remove_unused_lock();
        throw;
    }
    remove_unused_lock();
    return exit_done;
}

void roll_back_on_request(const LocalServer &server, const UpgradeOptions &options) {
    roll_back_upgrade(server, options, false);
}

void clean_up(const LocalServer &server, const UpgradeOptions &options) {
    const UpgradeHost host(server);
    if (host.journal.phase == UpgradePhase::none) {
        std::cout << "this member has no data of an upgrade\n";
        return;
    }
    const UpgradeHosts hosts(server, host.journal.member, options, host.journal.plan);
    for (const std::string &name : hosts.names()) {
        const UpgradeReply reply = hosts.take(name, UpgradeStep::inspect);
        if (reply.is_unfinished)
            throw Failure("the upgrade or its rollback is unfinished on " + name, "Run that command again first.");
        for (const std::string &directory : reply.kept_data)
            std::cout << name << ": " << directory << "\n";
    }
    options.consent.require("Remove these directories permanently?");
    if (options.consent.dry_run)
        return;
    for (const std::string &name : hosts.names_with_own_last())
        hosts.take(name, UpgradeStep::discard);
    std::cout << "removed the data of the other version\n";
}

void declare_common(CommandLine &line, UpgradeOptions &options) {
    line.option("pgdata,D", "DIRECTORY", options.directory, local_directory_help);
    declare_member_command(line, options.command);
    line.option("without", "NAME", options.without, "leave out this stopped or lost member; can be repeated");
    options.consent.declare(line);
}

Action locked_action(const CommandLine &line, UpgradeOptions options, UpgradeWork work) {
    check_member_command(line, options.command);
    options.directory = absolute_if_given(options.directory);
    options.new_bindir = absolute_if_given(options.new_bindir);
    return [options, work] { return run_locked(options, work); };
}

} // namespace

Action upgrade_command(CommandLine &line) {
    UpgradeOptions options;
    bool rolls_back = false;
    line.option("to", "MAJOR", options.to, "the new major version, such as 17");
    line.option("new-bindir", "DIRECTORY", options.new_bindir,
                "its programs on each host (default: the old directory, with the new version's number)");
    line.flag("copy", options.copies, "copy the tables instead of linking them, so that a rollback needs no backup");
    line.flag("accept-slot-loss", options.accepts_slot_loss,
              "give up slots, origins and subscriptions that cannot be kept");
    line.option("accept-schema-change", "ID", options.accepted_changes,
                "accept the difference with this ID in the dry run; can be repeated");
    line.flag("rollback", rolls_back, "return to the old version");
    line.flag("accept-data-loss", options.accepts_data_loss, "with --rollback: discard the commits since the upgrade");
    line.flag("json", options.json, "print the result as one JSON object");
    declare_common(line, options);
    line.parse({
        .description =
            "pg_hactl upgrade takes all members to a later major version of PostgreSQL. Run it on the\n"
            "primary's host. It checks everything while the cluster serves, and rolls back by itself if a\n"
            "step fails before clients are admitted. After an interruption, run the same command again. A\n"
            "--command must pass on its standard input, and should encrypt it, because it contains password\n"
            "hashes.",
        .usage = {"--to MAJOR [--yes | --dry-run] [OPTION]...", "--rollback [--accept-data-loss] [OPTION]..."},
        .exit_status = upgrade_exit_status,
    });
    // --rollback may be appended to the command that was interrupted.
    if (!rolls_back && !line.given("to"))
        line.misuse("give --to or --rollback");
    if (!rolls_back && options.accepts_data_loss)
        line.misuse("--accept-data-loss needs --rollback");
    return locked_action(line, options, rolls_back ? roll_back_on_request : upgrade_cluster);
}

Action upgrade_cleanup_command(CommandLine &line) {
    UpgradeOptions options;
    declare_common(line, options);
    line.parse({
        .description = "pg_hactl upgrade cleanup removes the data that an upgrade or its rollback has kept, on all\n"
                       "members. No rollback is possible afterwards. It is safe to run the command again.",
        .usage = {"[--yes | --dry-run] [OPTION]..."},
        .exit_status = upgrade_exit_status,
    });
    return locked_action(line, options, clean_up);
}

} // namespace pg_ha::cli
