// SPDX-License-Identifier: PostgreSQL
#include "upgrade_steps.hpp"

#include "cli/backup/pgbackrest.hpp"
#include "cli/host/host_member.hpp"
#include "cli/host/restart_checks.hpp"
#include "client/wait.hpp"
#include "core/version.hpp"
#include "debian_move.hpp"
#include "driver/password_file.hpp"
#include "host_check.hpp"
#include "losses.hpp"
#include "member/flush.hpp"
#include "member/kept_data.hpp"
#include "member_data.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "statistics.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds election_timeout{120};
constexpr const char *wrong_member_hint = "Check {host} and the data directory in --command.";

void begin_on_member(UpgradeHost &host, const UpgradeRequest &request) {
    if (host.journal.phase != UpgradePhase::none)
        throw Failure(
            "an earlier upgrade has left \"" + host.files.directory() + "\"",
            R"(On that host, run "pg_hactl upgrade cleanup", or "pg_hactl upgrade --rollback" if it is unfinished.)");
    const std::optional<HostMember> member = find_host_member(host.server());
    if (!member || member->name() != request.member ||
        to_string(member->state.configuration.cluster) != request.plan.cluster)
        throw Failure("the command has reached " + host.server().name() + ", which is not that member",
                      wrong_member_hint);
    host.begin(request.plan);
    host.journal.member = request.member;
}

void prepare_member(UpgradeHost &host, const UpgradeRequest &request) {
    begin_on_member(host, request);
    drop_empty_cluster(host.old_server(), host.new_server());
    host.enter(UpgradePhase::prepared);
    if (const std::string state = host.old_server().state_directory(); read_password_file(state))
        os::write_file(password_path(host.files.directory()), os::read_whole_file(password_path(state)));
}

void flush_member(const LocalServer &server) {
    Session session = upgrade_session(server);
    session.ask("SET statement_timeout = 0");
    session.ask("CHECKPOINT");
    // The flush of the new data will include all that other programs have written to these file systems.
    std::vector<std::string> directories = directories_of(server.directory);
    std::erase_if(directories, std::not_fn(os::has_reliable_syncfs));
    os::sync_trees(directories);
}

UpgradeReply inspect_member(const UpgradeHost &host) {
    const UpgradeMemberJournal &journal = host.journal;
    UpgradeReply reply = {.losses = journal.losses,
                          .kept_data = {host.files.directory()},
                          .has_admitted = journal.has_admitted,
                          .is_unfinished = is_unfinished(journal, host.files.read<UpgradeJournal>("journal"))};
    for (const auto &[name, directory] : journal.outer)
        if (const std::string kept = unused_version(host).part_of(directory); os::exists(kept))
            reply.kept_data.push_back(kept);
    return reply;
}

// The stanza changes only after the admission of clients, so an earlier rollback leaves the repository as it was.
void resume_cluster(const UpgradeHost &host) {
    const UpgradePlan &plan = host.journal.plan;
    const LocalServer server = host.server();
    Session session = upgrade_session(server);
    const std::string schema = session.required_schema();
    if (!plan.was_paused)
        session.ask("SELECT " + schema + "ha_resume()");
    // After later changes of the membership, a member of the old version could form a majority with a witness.
    const std::string removal = "SELECT " + schema + "ha_remove_member(name) FROM " + schema +
                                "ha_members WHERE name = $1 AND streaming IS NOT TRUE";
    if (host.journal.phase == UpgradePhase::installed)
        for (const std::string &name : plan.left_out)
            wait_for_none(
                [&] {
                    session.ask(removal, {name});
                    return "";
                },
                {election_timeout});
    if (plan.has_repository && host.journal.has_admitted)
        run_pgbackrest(host_repository(server), {"stanza-upgrade", {"--no-online", "--pg1-path=" + server.directory}});
}

// ANALYZE adds extended statistics and autovacuum's counters, which no version carries over.
UpgradeReply analyze_databases(const LocalServer &server) {
    UpgradeReply reply;
    for (const std::string &database : database_names(server)) {
        Session session = upgrade_session(server, database);
        session.set_answer_timeout(std::chrono::hours(24 * 365)); // so that Ctrl-C ends the wait
        session.ask("SET statement_timeout = 0");
        std::ranges::copy(analyze_database(session), std::back_inserter(reply.notes));
        for (const std::string &note : first_column(
                 session, "SELECT format('In database %I: ALTER EXTENSION %I UPDATE', current_database(), name)"
                          " FROM pg_available_extensions WHERE installed_version <> default_version ORDER BY name"))
            reply.notes.push_back(note);
    }
    return reply;
}

// A step of a killed command may arrive after a rollback has begun.
void require_phase(const UpgradeHost &host, UpgradePhase phase) {
    if (host.journal.phase != phase)
        throw Failure("a rollback of this upgrade has begun", R"(Finish it with "pg_hactl upgrade --rollback".)");
}

void change_member(UpgradeHost &host, const UpgradeRequest &request) {
    using enum UpgradeStep;
    const bool is_primary = request.member == request.plan.primary;
    switch (request.kind) {
    case flush:
        require_phase(host, UpgradePhase::prepared);
        flush_member(host.server());
        host.journal.losses = find_losses(host, is_primary);
        return host.store();
    case stop_old:
        require_phase(host, UpgradePhase::prepared);
        host.journal.plan = request.plan;
        stop_old_version(host, is_primary);
        add_origin_positions(host.journal.losses, host.journal.old_directory);
        if (!host.journal.losses.empty())
            host.store();
        return;
    case install:
        require_phase(host, UpgradePhase::stopping);
        host.journal.plan = request.plan;
        return install_new_version(host, is_primary);
    case admit:
        require_phase(host, UpgradePhase::installed);
        return admit_clients(host);
    case resume:
        return resume_cluster(host);
    case back_up:
        run_hactl(host.server().installation, host.server(), {"backup", "now", "--type=full"});
        return;
    case restore_tables:
        return restore_old_tables(host);
    case stop_new:
        return stop_new_version(host);
    case return_old:
        return return_to_old_version(host);
    case end_rollback:
        return finish_rollback(host);
    case discard:
        return discard_unused_version(host);
    default:
        throw Failure("this pg_hactl does not know the step", "Install the same release on all members.");
    }
}

// A member without a journal has not begun the upgrade, or has been cleaned up.
UpgradeReply answer_without_journal(const UpgradeHost &host, const UpgradeRequest &request) {
    using enum UpgradeStep;
    const std::optional<HostMember> member = find_host_member(host.server());
    if (!member || member->name() != request.member)
        throw Failure("the command has reached " + host.server().name() + ", which is not that member",
                      wrong_member_hint);
    const bool is_old = number(os::read_text(host.server().directory + "/PG_VERSION")) == request.plan.from;
    const bool rolls_back = request.kind == check_rollback || request.kind == resume || request.kind >= restore_tables;
    if (request.kind != inspect && request.kind != discard && !(is_old && rolls_back))
        throw Failure("it has no journal and no old data of this upgrade",
                      "Stop this member, and leave it out with --without.");
    if (host.journal.phase == UpgradePhase::none && (request.kind == end_rollback || request.kind == discard))
        remove_kept_directory(host.files.directory()); // it may have a lock file
    return {};
}

UpgradeReply take_upgrade_step(const LocalServer &server, const UpgradeRequest &request) {
    using enum UpgradeStep;
    const JournalFiles files = UpgradeHost(server).files;
    if (request.kind <= check_rollback && request.member != request.sender)
        files.check_no_command_runs();
    const Fd lock(request.kind == prepare || os::exists(files.directory()) ? files.lock_step().release() : -1);
    UpgradeHost host(server);
    if (request.kind == check) {
        begin_on_member(host, request);
        Refusals obstacles;
        UpgradeReply reply = check_upgrade_host(host, request.member == request.plan.primary, obstacles);
        for (const Failure &obstacle : obstacles.all())
            reply.obstacles.push_back({obstacle.what(), obstacle.hint()});
        return reply;
    }
    if (request.kind == prepare) {
        prepare_member(host, request);
        return {};
    }
    if (host.journal.plan.id != request.plan.id)
        return answer_without_journal(host, request);
    if (host.journal.member != request.member)
        throw Failure("the command has reached \"" + host.journal.member + "\" instead", wrong_member_hint);
    if (request.kind == check_rollback) {
        const CheckedHost checked(host.server(), Purpose::rollback);
        check_old_version(host);
        return {.notes = checked.warnings(), .has_admitted = has_used_new_version(host)};
    }
    if (request.kind == inspect)
        return inspect_member(host);
    if (request.kind == analyze)
        return analyze_databases(host.server());
    change_member(host, request);
    return {.losses = host.journal.losses};
}

// In maintenance mode, only the former primary starts an election by itself. This one cannot lose a commit.
void replace_lost_primary(const LocalServer &server, const std::string &lost) {
    Session session = upgrade_session(server);
    const std::string schema = session.required_schema();
    if (session.value("SELECT paused AND coalesce(primary_name, $1) = $1 FROM " + schema + "ha_cluster", {lost}) == "t")
        session.ask("SELECT " + schema + "ha_failover()");
}

// Debian's wrapper refuses a cluster that has been renamed.
StepService upgrade_service() {
    StepService service = step_service("upgrade step", take_upgrade_step);
    service.locate = find_renamed_server;
    service.debian_program = shell_argument(shell_argument(Installation().program("pg_hactl")));
    return service;
}

} // namespace

std::string UpgradeOptions::repeated() const {
    return (directory.empty() ? "" : " -D " + shell_argument(directory)) +
           (command.empty() ? "" : " --command " + shell_word(command));
}

UpgradeHosts::UpgradeHosts(const LocalServer &server, std::string own_name, const UpgradeOptions &options,
                           const UpgradePlan &plan)
    : server_(server), own_name_(std::move(own_name)), plan_(plan),
      hosts_(upgrade_service(), server, own_name_, options.command, server.debian.empty() ? server.directory : "") {
    if (std::ranges::count(options.without, own_name_) > 0)
        throw Failure("the command cannot leave out this host's member " + own_name_, "Run it on another member.");
    for (const UpgradeMember &member : plan.members)
        if (std::ranges::count(options.without, member.name) == 0)
            names_.push_back(member.name);
}

std::vector<std::string> UpgradeHosts::names_with_own_last() const {
    std::vector<std::string> names = names_;
    std::erase(names, own_name_);
    names.push_back(own_name_);
    return names;
}

UpgradeReply UpgradeHosts::take(const std::string &name, UpgradeStep step, int input) const {
    const auto member = std::ranges::find(plan_.members, name, &UpgradeMember::name);
    if (member == plan_.members.end())
        throw Failure(name + " has not taken part in the upgrade", "Switch over to a member that has.");
    return hosts_.take<UpgradeReply>({name, member->host, member->port},
                                     UpgradeRequest{step, name, own_name_, plan_, library_version}, input);
}

UpgradeReply UpgradeHosts::take_on_primary(UpgradeStep step) const {
    std::string name;
    wait_for_none(
        [&] {
            const LocalServer server = UpgradeHost(server_).server();
            if (std::ranges::count(names_, plan_.primary) == 0)
                replace_lost_primary(server, plan_.primary);
            const std::optional<HostMember> member = find_host_member(server);
            name = member ? reach_primary(*member).name : "";
            return member ? "" : "this host has no member's state";
        },
        {election_timeout, R"("pg_hactl status" shows why. Start the servers that are down.)"});
    return take(name, step);
}

Action upgrade_step_command(CommandLine &line) {
    return step_command(line, upgrade_service(),
                        "pg_hactl upgrade step takes one step of \"pg_hactl upgrade\" on this member.\n"
                        "That command runs it through --command. Do not run it yourself.");
}

} // namespace pg_ha::cli
