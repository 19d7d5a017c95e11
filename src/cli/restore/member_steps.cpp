// SPDX-License-Identifier: PostgreSQL
#include "member_steps.hpp"

#include "cli/host/programs.hpp"
#include "cli/host/host_member.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/member/setup.hpp"
#include "cli/output/progress.hpp"
#include "client/failure.hpp"
#include "client/member_password.hpp"
#include "client/tool_conninfo.hpp"
#include "core/version.hpp"
#include "http/events.hpp"
#include "last_wal.hpp"
#include "member/kept_data.hpp"
#include "os/files.hpp"
#include "os/line_log.hpp"
#include "restored_copy.hpp"

#include <array>
#include <iostream>

namespace pg_ha::cli {

namespace {

// The files of the state directory that describe the old cluster or the old data. The vote is the first.
constexpr std::array state_of_old_data = {"state",        "rejoin", "archived",  "unverified", "slots_of_primary",
                                          "data_damaged", "slots",  "collations"};

// If two restores leave out each other's host, only the one that gets their first common member continues.
MemberJournal claim_member(const LocalServer &server, const StepRequest &request) {
    if (MemberJournal journal = read_member_journal(server); journal.restore_id == request.restore_id)
        return journal;
    requested_member(server, request);
    MemberJournal journal = {request.restore_id, request.leader.name, request.cluster, MemberStage::retiring,
                             outer_directories(server.directory)};
    if (read_restore_journal(server).id != request.restore_id)
        os::remove_tree(restore_directory(server) + "/journal");
    write_journal(server, journal);
    return journal;
}

// The server is stopped, and continues after the last number at its next start. A full disk must not stop the restore.
void record_restore_event(const LocalServer &server, const StepRequest &request) try {
    const std::string file = server.state_directory() + "/events";
    const std::vector<std::string> lines = read_lines(file);
    const ServerEvent last = parse_event(lines.empty() ? "" : lines.back()).value_or(ServerEvent{});
    const std::string reason =
        "\"pg_hactl restore --cluster\" on " + request.leader.name + " takes the cluster back in time";
    if (last.number != 0 && last.code != "restore")
        LineLog(file).append(event_line({last.number + 1, current_instant(), "restore", reason, last.to_role,
                                         last.to_role, last.term, last.timeline, last.lsn, "", ""}) +
                             "\n");
} catch (const std::system_error &error) {
    std::cerr << "WARNING:  " << error.what() << "\n";
}

StepReply retire_member(const LocalServer &server, const StepRequest &request) {
    MemberJournal journal = claim_member(server, request);
    if (journal.stage == MemberStage::retiring) {
        stop_server({server, Purpose::step}, NoLock::procedure);
        record_restore_event(server, request);
        if (os::exists(server.directory + "/pg_wal")) { // nothing has moved, and the claim may be old
            journal.outer = outer_directories(server.directory);
            write_journal(server, journal);
        }
        set_old_data_aside(server, old_data(server.directory, journal.outer, journal.restore_id));
        const std::string state_directory = server.state_directory() + "/";
        for (const char *name : state_of_old_data)
            os::remove_tree(state_directory + name);
        os::sync_directory(state_directory);
        journal.stage = MemberStage::retired;
        write_journal(server, journal);
    }
    const std::string old = old_data_directory(server.directory, journal.restore_id);
    const Position end = end_of_wal(old);
    return {.end_of_wal = {raw(end.timeline), raw(end.lsn)}, .old_data = {old}};
}

MemberJournal retired_member(const LocalServer &server, const StepRequest &request) {
    MemberJournal journal = read_member_journal(server);
    if (journal.restore_id != request.restore_id || journal.stage < MemberStage::retired)
        throw Failure(server.name() + " has not taken part in this restore",
                      "Leave the member out with --without, and run \"pg_hactl join\" there afterwards.");
    return journal;
}

StepReply archive_member_wal(const LocalServer &server, const StepRequest &request) {
    const MemberJournal journal = retired_member(server, request);
    const std::string old = old_data_directory(server.directory, journal.restore_id);
    const Repository repository = member_repository(server, server.state_directory(), request.repository_id);
    if (journal.stage == MemberStage::installed)
        replace_history_placeholders(repository, old);
    return {.newest_timeline = archive_last_wal(repository, old)};
}

std::string cloned_copy_directory(const LocalServer &server) { return restore_directory(server) + "/clone"; }

ServerData cloned_copy(const LocalServer &server, const OuterDirectories &outer) {
    return {.place = cloned_copy_directory(server), .suffix = ".restoring", .outer = outer, .is_copy = true};
}

void copy_from_leader(const LocalServer &server, const MemberJournal &journal, const RestoreMember &leader) {
    const HostMember member = {server, server.state_directory(), {}};
    Conninfo login = member.login();
    login.set_server(leader.host, std::to_string(leader.port));
    use_accepted_password(member.state_directory, login);
    Session source(login);
    const Answer found = source.ask_verbatim(
        "SELECT oid, location FROM pg_catalog.pg_tablespace, pg_catalog.pg_tablespace_location(oid) AS location "
        "WHERE location LIKE '/%'");
    ServerData copy = cloned_copy(server, journal.outer);
    std::vector<member_files::Tablespace> tablespaces;
    for (std::size_t row = 0; row < found.rows(); row++) {
        const std::string oid = found.text(row, "oid");
        tablespaces.push_back({oid, found.text(row, "location")});
        copy.outer[oid] = tablespace_directory(server.directory, journal.outer, oid);
    }
    BaseBackup backup = {program_directory(), for_command_line("-d", login.text())};
    copy.stage(backup, tablespaces);
    ProgressDisplay display(false);
    const auto hear = [&display](const std::string &line) { return display.hear(line); };
    const os::Ran ran = take_base_backup(backup, os::Echo::off, hear);
    display.end();
    if (ran.status != 0)
        throw Failure("pg_basebackup has failed: " + os::last_lines(ran.output));
}

// The keys stay, and with them the router key. Only the ID keeps the old cluster's members out.
void adopt_cluster_id(const LocalServer &server, const std::string &cluster) {
    const std::string file = os::real_path(server.secret_file());
    const ClusterSecret old = read_secret(file);
    std::string text = text_of(old);
    const std::string old_id = to_string(old.cluster);
    if (!parse_secret(text.replace(text.find(old_id), old_id.size(), cluster)))
        throw Failure("\"" + cluster + "\" is not a cluster ID");
    os::write_file(file, text);
}

// Without a state, the member knows the others only from pg_ha.peers.
void add_peers(const LocalServer &server, const StepRequest &request) {
    const std::string file = server.directory + "/postgresql.auto.conf";
    if (server.setting("pg_ha.peers").value_or("").find(request.leader.peer) == std::string::npos)
        write_configuration(file, edit_settings(os::read_for_edit(file), {{"pg_ha.peers", request.peers}}));
}

void follow_leader(const LocalServer &server, const StepRequest &request) {
    MemberJournal journal = retired_member(server, request);
    // A reboot may have started the server, or "pg_hactl join" may have filled the data directory.
    if (const std::optional<HostMember> member = find_host_member(server);
        member && to_string(member->state.configuration.cluster) == request.cluster && journal.is_unfinished()) {
        install_member_data(server, cloned_copy_directory(server));
        journal.stage = MemberStage::installed;
    }
    if (journal.stage == MemberStage::retired) {
        copy_from_leader(server, journal, request.leader);
        journal.stage = MemberStage::copied;
        write_journal(server, journal);
    }
    if (journal.stage == MemberStage::copied) {
        check_is_vacant(server.directory, cloned_copy_directory(server));
        adopt_cluster_id(server, request.cluster);
        add_peers(server, request);
        os::write_file(server.directory + "/standby.signal", "");
        install_member_data(server, cloned_copy_directory(server));
    }
    start_server(server);
}

StepReply list_member_old_data(const LocalServer &server, const StepRequest &request) {
    requested_member(server, request);
    if (const RestoreJournal journal = read_restore_journal(server); journal.must_be_finished())
        throw Failure("the restore to " + journal.time + " is unfinished", "Run that command again on this member.");
    check_can_remove_restore_directory(server);
    StepReply reply = {.old_data = old_data_directories(server.directory)};
    for (const std::string &directory : reply.old_data)
        if (is_running({directory, "", ""}))
            throw Failure("a server runs in \"" + directory + "\"", "Stop it.");
    if (const std::string copy = restored_copy_directory(server); os::exists(copy))
        reply.old_data.push_back(copy);
    return reply;
}

void remove_member_old_data(const LocalServer &server, const StepRequest &request) {
    const Fd lock = restore_files_of(server).lock_command();
    list_member_old_data(server, request);
    os::remove_tree(restore_directory(server) + "/journal");
    remove_restored_copy(server);
    for (const std::string &directory : old_data_directories(server.directory))
        remove_old_data(directory);
    remove_kept_directory(restore_directory(server));
}

StepReply take_member_step(const LocalServer &server, const StepRequest &request) {
    if (request.kind == MemberStep::check)
        return check_member(server, request);
    if (request.kind == MemberStep::list_old_data)
        return list_member_old_data(server, request);
    check_has_data_directory(server);
    check_can_swap(server.directory);
    const Fd lock = restore_files_of(server).lock_step();
    switch (request.kind) {
    case MemberStep::claim:
        if (const MemberStage stage = claim_member(server, request).stage;
            request.stops && stage == MemberStage::retiring)
            stop_server({server, Purpose::step}, NoLock::procedure);
        return {};
    case MemberStep::retire:
        return retire_member(server, request);
    case MemberStep::archive:
        return archive_member_wal(server, request);
    case MemberStep::follow:
        follow_leader(server, request);
        return {};
    case MemberStep::remove_old_data:
        remove_member_old_data(server, request);
        return {};
    default:
        throw Failure("this pg_hactl does not know the step", "Install the same release on all members.");
    }
}

StepService restore_service() { return step_service("restore step", take_member_step); }

} // namespace

RestoreHosts::RestoreHosts(const LocalServer &server, const std::string &own_name, const std::string &command,
                           const std::string &directory)
    : hosts_(restore_service(), server, own_name, command, directory) {}

StepReply RestoreHosts::take(const RestoreMember &member, StepRequest request) const {
    request.member = member.name;
    request.release = library_version;
    return hosts_.take<StepReply>({member.name, member.host, std::to_string(member.port)}, request);
}

Action restore_step_command(CommandLine &line) {
    return step_command(line, restore_service(),
                        "pg_hactl restore step takes one step of \"pg_hactl restore --cluster\" on this member.\n"
                        "That command runs it through --command. Do not run it yourself.");
}

void install_member_data(const LocalServer &server, const std::string &copy) {
    MemberJournal journal = read_member_journal(server);
    if (journal.outer.size() > journal.outer.count("pg_wal"))
        detach_from_tablespaces(old_data_directory(server.directory, journal.restore_id));
    if (!os::exists(server.directory + "/pg_wal")) // "pg_hactl join" may have filled the data directory
        finished_copy(copy, server.directory, journal.outer).install(server.directory);
    cloned_copy(server, outer_directories(server.directory)).remove();
    remove_restored_copy(server);
    journal.stage = MemberStage::installed;
    write_journal(server, journal);
}

} // namespace pg_ha::cli
