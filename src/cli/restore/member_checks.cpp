// SPDX-License-Identifier: PostgreSQL
#include "member_checks.hpp"

#include "cli/host/restart_checks.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/output/table.hpp"
#include "client/failure.hpp"
#include "former_settings.hpp"
#include "last_wal.hpp"
#include "member/kept_data.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::uint64_t restore_wal_allowance = std::uint64_t{128} << 20;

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

Failure unfinished_restore(const std::string &leader) {
    return Failure("a restore that was started on " + leader + " is unfinished",
                   "Run that command again there. If that host is lost, see docs/restore.md.");
}

// A journal of another cluster is left over from a restore that was finished without this member.
void check_has_no_rival(const LocalServer &server, const StepRequest &request) {
    if (request.member == request.leader.name)
        return;
    restore_files_of(server).check_no_command_runs();
    const RestoreJournal journal = read_restore_journal(server);
    if (journal.must_be_finished() && (journal.old_cluster == request.cluster || journal.is_serving))
        throw unfinished_restore(journal.leader);
}

void check_has_settings(const HostMember &member) {
    const LocalServer &server = member.server;
    if (!preloads_pg_ha(server) || server.setting("pg_ha.node_name") != member.name())
        throw Failure("the configuration files of " + server.name() + " lack the member's settings",
                      "Repair them, or leave the member out with --without.");
}

void check_outer_directories(const LocalServer &server, const StepRequest &request) {
    const OuterDirectories outer = outer_directories(server.directory);
    for (const auto &[name, directory] : outer)
        check_can_write(directory, "The restored data goes there.");
    for (const std::string &oid : request.tablespaces)
        check_can_write(tablespace_directory(server.directory, outer, oid),
                        "A restored tablespace goes there. Create that directory for the server's user.");
}

} // namespace

void check_has_data_directory(const LocalServer &server) {
    if (major_version_of(server.directory) == 0)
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
        throw unfinished_restore(journal.leader);
    if (!member)
        throw Failure("there is no member's state in \"" + server.state_directory() + "\"",
                      "Check the data directory, or run the command on another member and leave this one out with "
                      "--without. If no member is left, see --all-hosts-lost.");
    return *member;
}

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

StepReply check_member(const LocalServer &server, const StepRequest &request) {
    const HostMember member = requested_member(server, request);
    check_has_no_rival(server, request);
    const CheckedHost host(server, Purpose::restore, {.container_hint = "Follow docs/manual-restore.md instead."});
    check_has_settings(member);
    check_outer_directories(server, request);
    check_can_swap(server.directory);
    check_has_no_stale_tablespace(server.directory);
    check_can_replace_secret(server.secret_file());
    check_space_for_copy(server, request);
    // Any member may have to archive the last WAL.
    const Repository repository = member_repository(server, member.state_directory, request.repository_id);
    StepReply reply = {.cluster = former_cluster(member),
                       .config = former_config(server),
                       .archive_problem = last_wal_problem(repository, server.directory)};
    reply.warnings = host.warnings();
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

} // namespace pg_ha::cli
