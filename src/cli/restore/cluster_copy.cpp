// SPDX-License-Identifier: PostgreSQL
#include "cluster_copy.hpp"

#include "cli/backup/restore_point.hpp"
#include "cli/host/host_member.hpp"
#include "last_wal.hpp"
#include "repetition.hpp"
#include "restored_copy.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr WallTime no_commit = -1;

std::pair<std::uint32_t, std::uint64_t> end_of_archive(const RestorePlan &plan) {
    return {plan.lineage.timeline, plan.last_segment};
}

} // namespace

ClusterCopy::ClusterCopy(const LocalServer &server, RestoreJournal &journal, RestoreOverrides overrides)
    : server_(server), journal_(journal), overrides_(std::move(overrides)),
      repository_(require_repository(server.state_directory(), journal.repository_id)),
      source_(journal.source_id.empty() ? repository_
                                        : require_repository(repository_.state_directory, journal.source_id)) {}

// An empty restore point tells the planner that the archive has, or will have, all WAL.
RestorePlan ClusterCopy::plan_before_stop(RestoreGoal goal) {
    Cluster cluster(server_.conninfo(), Cluster::Sql::any);
    if (last_wal_problem(repository_, server_.directory).empty()) {
        goal.point = archive_restore_point_if_possible(cluster, repository_);
        goal.unarchived_wal = server_.directory + "/pg_wal";
    }
    goal.cluster_timeline = cluster_timeline(cluster);
    journal_.newest_timeline = std::max(journal_.newest_timeline, goal.cluster_timeline);
    archive_is_current_ = goal.point.has_value();
    try {
        return plan_restore(source_, goal);
    } catch (const NotArchivedYet &) {
        is_after_archive_ = true;
        goal.point.emplace();
        return plan_restore(source_, goal);
    }
}

RestorePlan ClusterCopy::plan_after_stop(RestoreGoal goal) {
    archive_is_current_ = !journal_.lacks_last_wal;
    if (archive_is_current_)
        goal.point.emplace();
    goal.cluster_timeline = journal_.last_timeline;
    return plan_restore(source_, goal);
}

RestorePlan ClusterCopy::plan_from_other_stanza(const RestoreGoal &goal) {
    if (read_stanza(source_).system_identifier != read_stanza(repository_).system_identifier)
        throw Failure("the attached stanza \"" + source_.stanza() + "\" has the backups of another database system",
                      "Restore it on a new host with --all-hosts-lost, or run \"pg_hactl backup setup --detach\".");
    journal_.newest_timeline = std::max(journal_.newest_timeline, newest_archived_timeline(source_));
    return plan_restore(source_, goal);
}

RestorePlan ClusterCopy::plan() {
    const RestoreGoal goal = {.time = parse_target_time(journal_.time, current_instant()),
                              .chosen_timeline = journal_.typed_timeline,
                              .overrides = overrides_};
    is_after_archive_ = false;
    journal_.newest_timeline = std::max(journal_.newest_timeline, newest_archived_timeline(repository_));
    if (!has_own_source())
        return plan_from_other_stanza(goal);
    return journal_.stage < RestoreStage::stopping ? plan_before_stop(goal) : plan_after_stop(goal);
}

void ClusterCopy::make(const RestorePlan &plan, bool reuses_copy) {
    journal_.copy_timeline = 0;
    write_journal(server_, journal_);
    const std::string role = HostMember{server_, repository_.state_directory, {}}.login().get("user");
    const RestoredCopy copy =
        make_restored_copy(server_, source_, plan,
                           {.newest_timeline = journal_.newest_timeline, .role = role, .reuses_copy = reuses_copy});
    journal_.copy_timeline = copy.timeline;
    journal_.backup = copy.summary.backup;
    journal_.last_commit = copy.summary.last_commit.value_or(no_commit);
    journal_.replayed_archive = {};
    if (journal_.time == latest_time || (copy.has_reached_end_of_archive && !archive_is_current_))
        journal_.replayed_archive = end_of_archive(plan);
}

RestoreSummary ClusterCopy::summary() const {
    const bool has_commit = journal_.copy_timeline != 0 && journal_.last_commit > 0;
    return {source_, journal_.backup, has_commit ? std::optional(journal_.last_commit) : std::nullopt};
}

bool ClusterCopy::needs_last_wal() const {
    if (!has_own_source())
        return false;
    return is_obsolete() ? journal_.time == latest_time || is_after_archive_ : journal_.replayed_archive.first != 0;
}

void ClusterCopy::add_last_wal() {
    if (const RestorePlan longer = plan(); end_of_archive(longer) != journal_.replayed_archive)
        make(longer, longer.backup.label == journal_.backup);
}

} // namespace pg_ha::cli
