// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup copy, which the primary runs whenever it has archived WAL. A shutdown does not wait for another site,
// so the user runs it once more after the cluster has stopped.
#include "cli/backup/primary_host.hpp"
#include "cli/backup/second_option.hpp"
#include "cli/backup/wal_copy.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/host_member.hpp"
#include "last_wal.hpp"
#include "member/control_data.hpp"
#include "member/wal_files.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

// Two hosts that push one file would share its temporary name.
void refuse_running_primary(const HostMember &member) try {
    const std::string primary = reach_primary(member).name;
    throw Failure("WAL is copied on the primary, which is " + primary, "Run the same command there.");
} catch (const Failure &failure) {
    if (failure.status() != exit_no_primary)
        throw;
}

void copy_after_shutdown(const HostMember &member) {
    const LocalServer &server = member.server;
    if (server.setting(second_repository_setting).value_or("").empty())
        throw Failure("no second repository is set up");
    const Repository first = host_repository(server), second = host_repository(server, Which::second);
    const Fd lock = lock_copy(second);
    refuse_running_primary(member);
    const std::uint64_t segment_bytes = read_control_data(program_directory(), server.directory).segment_bytes;
    const std::string last_name = read_stanza(first).newest_wal;
    const std::optional<Segment> last = parse_segment(last_name, segment_bytes);
    if (!last)
        throw Failure("the first repository has no WAL");
    const Position end = end_of_wal(server.directory);
    if (std::pair(end.timeline, raw(end.lsn) / segment_bytes) < std::pair(last->timeline, last->number))
        throw Failure("the archive has WAL file " + last_name + ", which " + member.name() + " lacks",
                      "Run the same command on the last primary's host.");
    std::string gap;
    copy_wal({.first = first,
              .second = second,
              .cluster = cluster_id_of(server),
              .data_directory = server.directory,
              .lineage = local_lineage(server.directory, raw(last->timeline)),
              .segment_bytes = segment_bytes,
              .first_unarchived = last->number + 1,
              .is_thorough = true,
              .require_primary = [&member] { refuse_running_primary(member); },
              .report_gap = [&gap](const std::string &reason) { gap = reason; }});
    if (!gap.empty() || read_stanza(second).backups.empty())
        throw Failure("the second repository cannot restore the last commit: " +
                          (gap.empty() ? "it has no backup" : gap),
                      "Start the cluster, and run \"pg_hactl backup now\".");
    if (const std::string file = unarchived_commit(server.directory, last_name); !file.empty())
        throw Failure("the archived WAL is copied, but WAL file " + file + " has commits that were never archived",
                      "Start the cluster, shut it down cleanly, and run the same command again.");
    std::cout << "The second repository has all archived WAL, with each commit that " << member.name() << " has.\n";
}

int run_backup_copy(const std::string &directory, bool includes_unarchived) {
    const LocalServer server = find_local_server(directory);
    if (const std::optional<HostMember> member = find_host_member(server); member && !has_postmaster(server))
        copy_after_shutdown(*member);
    else
        PrimaryHost(directory, Which::second).copy_wal({.includes_unarchived = includes_unarchived});
    return exit_done;
}

} // namespace

Action backup_copy_command(CommandLine &line) {
    std::string directory;
    bool includes_unarchived = false;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    line.flag("unarchived", includes_unarchived, "also copy complete files from pg_wal (default: if archiving fails)");
    line.parse({
        .description = "pg_hactl backup copy copies the WAL that the second repository lacks from the first. The\n"
                       "primary runs it by itself. Run it on the primary's host to see why it fails, or to copy the\n"
                       "last WAL after a shutdown of the cluster.",
        .usage = {"[-D DIRECTORY] [--unarchived]"},
        .exit_status = "0 success, 1 failed, 2 no primary, 3 the server is unreachable,\n4 invalid command line.",
    });
    return with_hints_for(Which::second, [directory = absolute_if_given(directory), includes_unarchived] {
        return run_backup_copy(directory, includes_unarchived);
    });
}

} // namespace pg_ha::cli
