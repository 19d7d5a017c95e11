// SPDX-License-Identifier: PostgreSQL
#include "member_steps.hpp"

#include "cli/host/programs.hpp"
#include "cli/member/host_member.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/member/setup.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/table.hpp"
#include "client/failure.hpp"
#include "client/member_password.hpp"
#include "client/tool_conninfo.hpp"
#include "former_settings.hpp"
#include "last_wal.hpp"
#include "member/base_backup.hpp"
#include "member/kept_data.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/room.hpp"
#include "restored_copy.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::uint64_t restore_wal_allowance = std::uint64_t{128} << 20;

// The files of the state directory that describe the old cluster or the old data. The vote is the first.
constexpr std::array state_of_old_data = {"state",      "rejoin",           "archived",
                                          "unverified", "slots_of_primary", "data_damaged"};

HostMember requested_member(const LocalServer &server, const StepRequest &request) {
    HostMember member = restorable_member(server);
    const std::string cluster = to_string(member.state.configuration.cluster);
    if (member.name() != request.member || cluster != request.cluster)
        throw Failure("the command has reached \"" + member.name() + "\" of cluster " + cluster + " instead",
                      "Check {host} and the data directory in --command.");
    return member;
}

Repository member_repository(const LocalServer &server, const std::string &state_directory, const std::string &id) {
    const std::optional<Repository> repository = read_repository(state_directory, id);
    return repository ? *repository : host_repository(server);
}

// Tablespaces are taken to be as large in the backup as they are now. The leader restores them beside its data
// directory, and moves them afterwards. A copy that an earlier run has left is used or replaced.
void check_space_for_copy(const LocalServer &server, const StepRequest &request) {
    os::RoomNeeded room;
    std::uint64_t bytes = request.bytes;
    for (const auto &[name, directory] : outer_directories(server.directory)) {
        if (os::on_one_disk(directory, server.directory))
            continue;
        const bool is_wal = name == "pg_wal";
        const std::uint64_t share = is_wal ? restore_wal_allowance : std::min(bytes, os::tree_bytes(directory));
        room.add(directory, share);
        if (!is_wal && request.member != request.leader.name)
            bytes -= share;
    }
    if (const std::string copies = restore_directory(server); os::exists(copies))
        bytes -= std::min(bytes, os::tree_bytes(copies));
    if (os::is_on_overlay(server.directory)) // the old data may have to be copied
        bytes += bytes_in_use(server.directory);
    room.add(server.directory, bytes + restore_wal_allowance);
    if (const auto shortage = room.shortage(5))
        throw Failure("not enough space in \"" + shortage->place + "\": " + format_bytes(shortage->needed) +
                          " needed, " + format_bytes(shortage->free) + " free",
                      "Each member keeps its old data beside the restored data. Free disk space there.");
}

// It gets a new cluster ID.
void check_can_replace_secret(const std::string &file) {
    read_secret(file);
    if (os::is_mount_point(file))
        throw Failure("the secret file \"" + file + "\" is a mount point", "Follow docs/manual-restore.md instead.");
    for (const std::string &path : {file, os::real_path(file)})
        check_can_write(parent_of(path), "The secret file gets a new cluster ID. Make it writable.");
}

StepReply check_member(const LocalServer &server, const StepRequest &request) {
    const HostMember member = requested_member(server, request);
    refuse_to_stop_container(server, "Follow docs/manual-restore.md instead.");
    check_may_control(server);
    if (!preloads_pg_ha(server) || server.setting("pg_ha.node_name") != member.name())
        throw Failure("the configuration files of " + server.name() + " lack the member's settings",
                      "Repair them, or leave the member out with --without.");
    (void)read_restore_journal(server); // claim_member() reads it when other members may have been stopped
    check_can_swap(server.directory);
    check_has_no_stale_tablespace(server.directory);
    check_can_replace_secret(server.secret_file());
    check_space_for_copy(server, request);
    // Any member may have to archive the last WAL.
    read_restorable_info(member_repository(server, member.state_directory, request.repository_id));
    StepReply reply = {.cluster = former_cluster(member), .config = former_config(server)};
    for (const auto &[name, directory] : outer_directories(server.directory))
        if (keeps_data_inside(directory))
            reply.warnings.push_back("the old content of \"" + directory +
                                     "\" has to stay inside it, where a rewind after a later failover destroys it");
    if (const std::string directory = parent_of(tablespace_directory(server.directory, {}, "0"));
        keeps_data_inside(server.directory) && !os::exists(directory))
        reply.warnings.push_back("a tablespace that was dropped since would be restored to \"" + directory +
                                 "\": if there is one, first create that directory for the server's user");
    return reply;
}

// Of two concurrent restores, only the one that gets the first member continues.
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

StepReply retire_member(const LocalServer &server, const StepRequest &request) {
    MemberJournal journal = claim_member(server, request);
    if (journal.stage == MemberStage::retiring) {
        stop_host_server(server);
        set_old_data_aside(server, journal.outer, journal.restore_id);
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
    const std::string old = old_data_directory(server.directory, retired_member(server, request).restore_id);
    const Repository repository = member_repository(server, server.state_directory(), request.repository_id);
    return {.newest_timeline = archive_last_wal(repository, old)};
}

std::string cloned_copy_directory(const LocalServer &server) { return restore_directory(server) + "/clone"; }

// On the tablespace's own disk.
std::string tablespace_copy_in(const std::string &directory) { return directory + "/pg_ha.restoring"; }

void copy_from_leader(const LocalServer &server, const MemberJournal &journal, const RestoreMember &leader) {
    const std::string copy = cloned_copy_directory(server);
    os::remove_tree(copy);
    const HostMember member = {server, server.state_directory(), {}};
    Conninfo login = member.login();
    login.set_server(leader.host, std::to_string(leader.port));
    use_accepted_password(member.state_directory, login);
    Session source(login);
    const Answer tablespaces = source.ask_verbatim(
        "SELECT oid, location FROM pg_catalog.pg_tablespace, pg_catalog.pg_tablespace_location(oid) AS location "
        "WHERE location LIKE '/%'");
    BaseBackup backup = {program_directory(), for_command_line(login.text()), copy};
    for (std::size_t row = 0; row < tablespaces.rows(); row++) {
        const std::string place =
            tablespace_copy_in(tablespace_directory(server.directory, journal.outer, tablespaces.text(row, "oid")));
        os::remove_tree(place);
        backup.tablespaces[tablespaces.text(row, "location")] = place;
    }
    ProgressDisplay display(false);
    const auto hear = [&display](const std::string &line) { return display.hear(line); };
    const os::Ran ran = take_base_backup(backup, os::Echo::off, hear);
    ::unsetenv("PGPASSWORD"); // a server that inherited it would ignore its password file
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
    if (!has_postmaster(server))
        control(server, "start");
}

StepReply list_member_old_data(const LocalServer &server, const StepRequest &request) {
    requested_member(server, request);
    if (const RestoreJournal journal = read_restore_journal(server); journal.must_be_finished())
        throw Failure("the restore to " + journal.time + " is unfinished", "Run that command again on this member.");
    StepReply reply = {.old_data = old_data_directories(server.directory)};
    for (const std::string &directory : reply.old_data)
        if (is_running({directory, "", ""}))
            throw Failure("a server runs in \"" + directory + "\"", "Stop it.");
    if (const std::string copy = restored_copy_directory(server); os::exists(copy))
        reply.old_data.push_back(copy);
    return reply;
}

void remove_member_old_data(const LocalServer &server, const StepRequest &request) {
    const Fd lock = lock_restore(server);
    list_member_old_data(server, request);
    os::remove_tree(restore_directory(server) + "/journal");
    remove_restored_copy(server);
    for (const std::string &directory : old_data_directories(server.directory))
        remove_old_data(directory);
    remove_kept_directory(restore_directory(server));
}

} // namespace

void check_has_data_directory(const LocalServer &server) {
    if (!os::exists(server.directory + "/PG_VERSION"))
        throw Failure("there is no data directory in \"" + server.directory + "\"",
                      "The member's settings are lost with it. Restore on another member with --without, and run "
                      "\"pg_hactl join\" here afterwards. If no member is left, see --all-hosts-lost.");
}

// A member that was left out halfway keeps its journal when it joins the restored cluster.
HostMember restorable_member(const LocalServer &server) {
    check_has_data_directory(server);
    const std::optional<HostMember> member = find_host_member(server);
    if (const MemberJournal journal = read_member_journal(server);
        journal.is_unfinished() && (!member || to_string(member->state.configuration.cluster) == journal.old_cluster))
        throw Failure("a restore that was started on " + journal.leader + " is unfinished",
                      "Run that command again there. If that host is lost, see docs/restore.md.");
    if (!member)
        throw Failure("there is no member's state in \"" + server.state_directory() + "\"",
                      "Check the data directory, or run the command on another member and leave this one out with "
                      "--without. If no member is left, see --all-hosts-lost.");
    return *member;
}

StepReply take_member_step(const LocalServer &server, const StepRequest &request) {
    if (request.kind == MemberStep::check)
        return check_member(server, request);
    if (request.kind == MemberStep::list_old_data)
        return list_member_old_data(server, request);
    check_has_data_directory(server);
    const Fd lock = lock_member_step(server);
    switch (request.kind) {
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

void install_member_data(const LocalServer &server, const std::string &copy) {
    MemberJournal journal = read_member_journal(server);
    if (journal.outer.size() > journal.outer.count("pg_wal"))
        detach_from_tablespaces(old_data_directory(server.directory, journal.restore_id));
    install_data(copy, server.directory, journal.outer);
    os::remove_tree(cloned_copy_directory(server));
    remove_restored_copy(server);
    for (const auto &[oid, directory] : tablespaces_here(server.directory))
        os::remove_tree(tablespace_copy_in(directory));
    journal.stage = MemberStage::installed;
    write_journal(server, journal);
}

} // namespace pg_ha::cli
