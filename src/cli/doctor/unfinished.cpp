// SPDX-License-Identifier: PostgreSQL
#include "unfinished.hpp"

#include "cli/host/host_member.hpp"
#include "cli/member/set_aside.hpp"
#include "cli/restore/journal.hpp"
#include "cli/upgrade/upgrade_host.hpp"
#include "driver/rejoin_journal.hpp"
#include "os/files.hpp"

namespace pg_ha::cli {

namespace {

constexpr const char *unless_running = "Unless it is still running, run with the same --command and --without on ";

using Found = std::optional<UnfinishedCommand>;

// A journal of another cluster is left over from a restore that was finished without this member.
bool is_left_over(const LocalServer &server, const std::string &old_cluster) {
    const std::optional<HostMember> member = find_host_member(server);
    return member && to_string(member->state.configuration.cluster) != old_cluster;
}

Found unfinished_restore(const LocalServer &server) {
    const char *consequence = " is unfinished, and discards whatever the old cluster commits meanwhile";
    if (const RestoreJournal journal = read_restore_journal(server); journal.must_be_finished())
        return UnfinishedCommand{
            "the restore to " + journal.time + consequence,
            std::string(unless_running) + journal.leader + ": pg_hactl restore --cluster --to " +
                shell_argument(journal.typed_time) +
                (journal.typed_timeline == 0 ? "" : " --timeline " + std::to_string(journal.typed_timeline)) +
                journal.overrides};
    if (const MemberJournal journal = read_member_journal(server);
        journal.is_unfinished() && !is_left_over(server, journal.old_cluster))
        return UnfinishedCommand{"a restore that was started on " + journal.leader + consequence,
                                 "\"pg_hactl status\" on " + journal.leader +
                                     " shows the command that finishes it. If that host is lost, see docs/restore.md."};
    return std::nullopt;
}

Found unfinished_upgrade(const LocalServer &server) {
    const JournalFiles files = upgrade_files_of(server);
    const auto journal = files.read<UpgradeMemberJournal>("member");
    if (journal.phase == UpgradePhase::none || !is_unfinished(journal, files.read<UpgradeJournal>("journal")))
        return std::nullopt;
    const std::string to = std::to_string(journal.plan.to);
    const std::string run = unless_running + journal.plan.primary + ": pg_hactl upgrade ";
    if (journal.phase > UpgradePhase::installed)
        return UnfinishedCommand{"the rollback of the upgrade to PostgreSQL " + to + " is unfinished",
                                 run + "--rollback" + (journal.has_admitted ? " --accept-data-loss" : "")};
    const std::string &bindir = journal.plan.new_bindir;
    return UnfinishedCommand{"the upgrade to PostgreSQL " + to + " is unfinished",
                             run + "--to " + to + (bindir.empty() ? "" : " --new-bindir " + shell_argument(bindir))};
}

Found unfinished_copy(const LocalServer &server) {
    if (is_joining(server))
        return UnfinishedCommand{"ha_join() is copying the data into " + server.directory,
                                 "Wait; pg_stat_progress_basebackup on the primary shows the progress. If this server "
                                 "is down, start it to continue."};
    if (!os::exists(server.directory + "/pg_hactl.clone") && !is_vacated_for_join(server.directory))
        return std::nullopt;
    return UnfinishedCommand{"the copy of the data into " + server.directory + " is unfinished",
                             "Unless it is still running, repeat \"pg_hactl join\" or \"pg_hactl clone\"."};
}

} // namespace

bool is_joining(const LocalServer &server) {
    const RejoinJournal journal = read_rejoin_journal(server.state_directory());
    return journal.joins() && rejoin_unfinished(journal.phase);
}

std::vector<UnfinishedCommand> unfinished_commands(const LocalServer &server) {
    std::vector<UnfinishedCommand> all;
    for (const auto find : {unfinished_restore, unfinished_upgrade, unfinished_copy}) {
        try {
            if (const Found found = find(server))
                all.push_back(*found);
        } catch (const Failure &failure) {
            all.push_back({failure.what(), failure.hint()});
        }
    }
    return all;
}

} // namespace pg_ha::cli
