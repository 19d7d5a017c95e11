// SPDX-License-Identifier: PostgreSQL
#include "repetition.hpp"

#include "cli/backup/target_time.hpp"
#include "cli/cluster/cluster.hpp"
#include "cli/host/programs.hpp"
#include "member_checks.hpp"

namespace pg_ha::cli {

namespace {

// For so long after a run, "10 minutes ago" and "latest" stand for that run.
constexpr std::chrono::hours repetition_period{1};

std::string absolute_time(const std::string &typed) {
    const TargetTime time = parse_target_time(typed, current_instant());
    return time.is_latest ? latest_time : format_instant(time.instant);
}

std::string as_options(const RestoreOverrides &overrides) {
    return (overrides.second.is_given ? " --second" : "") +
           (overrides.backup.empty() ? "" : " --backup " + shell_argument(overrides.backup)) +
           (overrides.libraries ? " --preload " + shell_word(*overrides.libraries) : "") +
           (overrides.major_version == 0 ? "" : " --major-version " + std::to_string(overrides.major_version)) +
           (overrides.accepts_data_loss ? " --accept-data-loss" : "");
}

bool may_change_copy(const RestoreJournal &journal) {
    return journal.stage < RestoreStage::stopping || journal.stage == RestoreStage::stopped;
}

// Other choices need another copy.
RestoreJournal with_choices(RestoreJournal journal, const LocalServer &server, const ClusterRestoreOptions &options) {
    if (!may_change_copy(journal))
        return journal;
    const std::string source = restore_source(server, options.overrides.second.which()).id;
    const std::string attached = source == host_repository(server).id ? "" : source;
    if (journal.source_id != attached || journal.overrides != as_options(options.overrides))
        journal.copy_timeline = 0;
    journal.source_id = attached;
    journal.overrides = as_options(options.overrides);
    return journal;
}

// "10 minutes ago" means the time that it meant at the first run. Much later, the same words may mean a new restore.
bool continues(const LocalServer &server, const RestoreJournal &journal, const ClusterRestoreOptions &options) {
    const std::string time = absolute_time(options.time);
    if (journal.stage == RestoreStage::none || journal.typed_timeline != options.timeline ||
        (journal.typed_time != options.time && journal.time != time))
        return false;
    if (options.again && journal.stage == RestoreStage::done)
        return false;
    if (!may_change_copy(journal) && journal.overrides != as_options(options.overrides))
        return false;
    const bool is_fixed = time == latest_time ? options.timeline != 0 : journal.time == time;
    if (is_fixed || journal.must_be_finished() || age_of_restore_journal(server) < repetition_period)
        return true;
    if (journal.stage == RestoreStage::done || time == latest_time)
        return false;
    throw Failure("\"" + options.time + "\" is ambiguous, because it meant another time in an unfinished restore",
                  "To continue that restore, write --to '" + journal.time + "'. For a new one, write --to '" + time +
                      "'.",
                  exit_misused);
}

} // namespace

// Until the copy is final, another time is the way out if the archive turns out to be damaged.
RestoreJournal journal_for(const LocalServer &server, const ClusterRestoreOptions &options) {
    RestoreJournal journal = read_restore_journal(server);
    if (continues(server, journal, options))
        return with_choices(journal, server, options);
    if (!journal.must_be_finished()) {
        const HostMember member = restorable_member(server);
        journal = {};
        journal.id = new_restore_id();
        journal.leader = member.name();
        journal.old_cluster = to_string(member.state.configuration.cluster);
        journal.repository_id = host_repository(server).id;
    } else if (journal.stage != RestoreStage::stopped) {
        throw Failure("the restore to " + journal.time + " is unfinished, and has stopped members",
                      "Finish it with --to '" + journal.typed_time + "'" +
                          (journal.typed_timeline == 0 ? "" : " --timeline " + std::to_string(journal.typed_timeline)) +
                          journal.overrides + ". You can restore to another time afterwards.");
    }
    journal.typed_time = options.time;
    journal.time = absolute_time(options.time);
    journal.typed_timeline = options.timeline;
    journal.copy_timeline = 0;
    return with_choices(journal, server, options);
}

std::optional<std::uint64_t> next_transaction(const LocalServer &server) {
    try {
        Connection primary = Cluster(server.conninfo()).primary();
        return number(primary.session.value("SELECT pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())"));
    } catch (const Failure &) {
        return std::nullopt;
    }
}

void check_is_unchanged(const LocalServer &server, const RestoreJournal &journal) {
    const std::optional<std::uint64_t> next = next_transaction(server);
    if (next == journal.next_transaction)
        return;
    const char *change =
        next && journal.next_transaction != 0 ? "the cluster has written since" : "the data may have changed since";
    throw Failure("the restore to " + journal.time + " was finished earlier, and " + change,
                  "Nothing has been restored now. To go back to that time once more, write --again --to '" +
                      journal.time + "'.");
}

} // namespace pg_ha::cli
