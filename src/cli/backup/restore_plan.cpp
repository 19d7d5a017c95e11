// SPDX-License-Identifier: PostgreSQL
#include "restore_plan.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/table.hpp"
#include "client/wait.hpp"
#include "driver/repository_transfers.hpp"
#include "injected_bugs.hpp"
#include "os/files.hpp"
#include "timeline_choice.hpp"

#include <algorithm>
#include <iostream>
#include <utility>

namespace pg_ha::cli {

namespace {

constexpr std::uint64_t reserved_segments = 8;
constexpr std::uint64_t pg_wal_bytes_max = 3ULL << 30; // restartpoints recycle the rest
constexpr std::uint64_t growth_percent = 10;

class Planning {
public:
    Planning(const RestoreGoal &goal, const Catalog &catalog)
        : goal_(goal), catalog_(catalog), is_timed_(goal.time && !goal.time->is_latest),
          time_(goal.time && is_timed_ ? goal.time->instant : end_of_time) {}

    RestorePlan plan() {
        plan_.overrides = goal_.overrides;
        plan_.archive_path = catalog_.archive.path;
        plan_.segment_bytes = catalog_.archive.segment_bytes;
        if (goal_.time)
            plan_.time = time_;
        else if (goal_.point)
            plan_.restore_point = goal_.point->name;
        if (!is_timed_)
            require_chosen_version();
        choose_lineage();
        plan_.files = segments_of(plan_.lineage, catalog_.archive);
        choose_backups(candidates());
        plan_.first_segment = catalog_.start_segment(plan_.backup);
        find_end();
        return plan_;
    }

private:
    // The end of this version's WAL is then only the time of an upgrade, or of its rollback.
    void require_chosen_version() const {
        if (catalog_.info.continuing_major == 0 || goal_.overrides.major_version != 0 || goal_.chosen_timeline != 0 ||
            !goal_.overrides.backup.empty())
            return;
        const std::string own = std::to_string(catalog_.info.postgres_major);
        const std::string later = std::to_string(catalog_.info.continuing_major);
        throw Failure(
            "the stanza continues with PostgreSQL " + later + ", but this pg_hactl belongs to PostgreSQL " + own,
            "For the newest data, install PostgreSQL " + later + " with pg_ha, and restore with its pg_hactl. " +
                "For the data from before that change of the version, use --to latest --major-version " + own + ".");
    }

    [[nodiscard]] Lineage current_lineage() const {
        const auto &timelines = catalog_.archive.timelines;
        if (goal_.chosen_timeline != 0 && !timelines.contains(goal_.chosen_timeline))
            throw Failure("the archive has no timeline " + std::to_string(goal_.chosen_timeline));
        for (const std::uint32_t timeline :
             {goal_.chosen_timeline, goal_.point ? goal_.point->timeline : 0, goal_.cluster_timeline})
            if (timelines.contains(timeline))
                return catalog_.lineage_of(timeline);
        const std::uint32_t limit = goal_.cluster_timeline != 0 ? goal_.cluster_timeline : no_timeline_limit;
        if (const std::optional<Lineage> newest = newest_lineage(catalog_, limit, time_))
            return *newest;
        throw Failure("the archive has no WAL", "No backup can be restored without it. Run \"pg_hactl backup now\".");
    }

    void choose_lineage() {
        const Lineage current = plan_.lineage = current_lineage();
        const std::uint32_t highest = catalog_.archive.timelines.rbegin()->first;
        if (goal_.chosen_timeline != 0)
            return;
        if (is_timed_) {
            plan_.lineage = lineage_at(catalog_, current, time_);
            plan_.rival_timeline = rival_at(catalog_, plan_.lineage, time_);
            is_abandoned_ = plan_.lineage.timeline != current.timeline;
        } else if (!goal_.point && goal_.cluster_timeline == 0 && highest > current.timeline) {
            plan_.empty_timeline = highest;
        }
    }

    [[nodiscard]] std::string name_of(std::uint64_t segment) const {
        return catalog_.archive.segment_name(plan_.lineage.timeline_of(segment, plan_.segment_bytes), segment);
    }

    [[nodiscard]] std::string missing(std::uint64_t segment) const {
        return "WAL file " + name_of(segment) + " is missing from the archive";
    }

    [[nodiscard]] std::optional<std::uint64_t> first_gap(std::uint64_t first, std::uint64_t last) const {
        for (std::uint64_t segment = first; segment <= last; segment++) {
            const auto file = plan_.files.find(segment);
            if (file == plan_.files.end() ? segment < goal_.first_unarchived.value_or(UINT64_MAX)
                                          : file->second.empty())
                return segment;
        }
        return std::nullopt;
    }

    // Without the history file, the archive does not say where a timeline has left its parent.
    void require_history() const {
        const auto &timelines = catalog_.archive.timelines;
        const auto own = timelines.find(plan_.lineage.timeline);
        if (own != timelines.begin() && plan_.lineage.forks.empty())
            throw Failure("history file " + history_file_name(own->first) + " is missing from the archive",
                          "\"pg_hactl backup now\" archives it again. Without a cluster, --timeline " +
                              std::to_string(std::prev(own)->first) + " restores what precedes that timeline.");
    }

    // The backups of the lineage that end before the target, newest first.
    [[nodiscard]] std::vector<Backup> candidates() const {
        const std::string &wanted = goal_.overrides.backup;
        std::vector<Backup> backups(catalog_.info.backups.rbegin(), catalog_.info.backups.rend());
        std::erase_if(backups, [&](const Backup &backup) {
            return !plan_.lineage.contains(backup) || (!wanted.empty() && backup.label != wanted);
        });
        if (backups.empty()) {
            require_history();
            throw Failure("no backup " + (wanted.empty() ? "" : "\"" + wanted + "\" ") + "leads to timeline " +
                              std::to_string(plan_.lineage.timeline),
                          "\"pg_hactl backup list\" shows the backups, and \"pg_hactl backup now\" makes one.");
        }
        const WallTime earliest = first_time(backups.back());
        std::erase_if(backups, [this](const Backup &backup) {
            return goal_.time ? first_time(backup) > time_ : lsn_value(backup.stop_lsn) >= point_lsn();
        });
        if (!backups.empty())
            return backups;
        require_history();
        throw Failure((goal_.time ? format_instant(time_) : "the restore point") + " is before the end of " +
                          (wanted.empty() ? "the oldest backup" : "backup " + wanted),
                      "The earliest time that can be restored is " + format_instant(earliest) + "." +
                          other_versions_hint(catalog_.info));
    }

    [[nodiscard]] std::uint64_t point_lsn() const { return goal_.point ? goal_.point->lsn : 0; }

    // pgBackRest judges the files of a backup that the user has chosen.
    [[nodiscard]] std::string defect_of(const Backup &backup) const {
        if (const auto gap = first_gap(catalog_.start_segment(backup), catalog_.stop_segment(backup)))
            return missing(*gap);
        return goal_.overrides.backup.empty() ? catalog_.defect_of(backup.label) : "";
    }

    // A restore test has no time. It must judge the newest backup, and so gets no fallback.
    void choose_backups(const std::vector<Backup> &backups) {
        auto next = backups.begin();
        for (std::string defect; !(defect = defect_of(*next)).empty();) {
            plan_.skipped.push_back("could not restore backup " + next->label + ": " + defect);
            if (++next == backups.end() || !goal_.time)
                throw Failure(plan_.skipped.front(), "Copy the missing files into the repository, or make a new backup "
                                                     "with \"pg_hactl backup now\".");
        }
        plan_.backup = *next;
        for (++next; next != backups.end() && plan_.older_gap.empty(); ++next) {
            if (const auto gap = first_gap(catalog_.start_segment(*next), catalog_.start_segment(*(next - 1))))
                plan_.older_gap = name_of(*gap);
            else if (goal_.time)
                plan_.fallbacks.push_back(*next);
        }
        if (plan_.backup.has_page_errors)
            prefer_sound_pages();
    }

    // An older backup and the WAL give the same data without the damage.
    void prefer_sound_pages() {
        const auto sound = std::ranges::find_if(plan_.fallbacks, [this](const Backup &backup) {
            return !backup.has_page_errors && defect_of(backup).empty();
        });
        if (sound == plan_.fallbacks.end())
            return;
        plan_.skipped.push_back("backup " + plan_.backup.label + " has pages with wrong checksums");
        std::swap(plan_.backup, *sound);
        std::stable_partition(plan_.fallbacks.begin(), plan_.fallbacks.end(), std::not_fn(&Backup::has_page_errors));
    }

    void find_end() {
        plan_.last_segment = goal_.time
                                 ? std::max(plan_.files.rbegin()->first + 1, goal_.first_unarchived.value_or(0)) - 1
                                 : (point_lsn() - 1) / plan_.segment_bytes;
        if (const auto gap = first_gap(plan_.first_segment, plan_.last_segment)) {
            plan_.gap = name_of(*gap);
            plan_.last_segment = *gap - 1;
        }
        plan_.target_segment = plan_.last_segment;
        for (const Backup &later : catalog_.info.backups)
            if (later.start * one_second > time_ && plan_.lineage.contains(later) &&
                catalog_.start_segment(later) <= plan_.last_segment) {
                plan_.target_segment = std::max(plan_.first_segment, catalog_.start_segment(later));
                return;
            }
        const bool is_future = goal_.time && goal_.time->is_future;
        if (!plan_.gap.empty() || is_future || (is_timed_ && (!goal_.point || is_abandoned_)))
            require_wal_until_target(is_future);
    }

    // Only a later time in the WAL proves that no commit before the target is missing.
    void require_wal_until_target(bool is_future) {
        const SegmentFiles files(plan_.files.begin(), plan_.files.upper_bound(plan_.last_segment));
        const WallTime last =
            last_time_in(catalog_, files, lsn_value(plan_.backup.start_lsn), &WalTimes::last).value_or(0);
        if (time_ <= last)
            return;
        if (is_future)
            throw Failure(format_instant(time_) + " is in the future",
                          "It is now " + format_instant(current_instant() / one_second * one_second) +
                              ". Add the date or the time zone.",
                          exit_misused);
        if (!plan_.gap.empty() && goal_.overrides.accepts_data_loss)
            return;
        const std::string end = format_instant(std::max(last, plan_.backup.start * one_second));
        if (!plan_.gap.empty())
            throw Failure(missing(plan_.last_segment + 1),
                          "The WAL after backup " + plan_.backup.label + " is complete until " + end +
                              ", where a restore with --accept-data-loss stops. If the cluster runs, make a new backup "
                              "with \"pg_hactl backup now\".");
        if (is_abandoned_) {
            plan_.early_end = std::max(last, plan_.backup.start * one_second);
            return;
        }
        require_chosen_version();
        throw NotArchivedYet(
            format_instant(time_) + " is after the end of the archive, and no primary can archive more",
            "The archive has no commit after " + end + ". \"--to latest\" restores all that is archived.");
    }

    const RestoreGoal &goal_;
    const Catalog &catalog_;
    bool is_timed_;             // the target is a time other than "latest"
    WallTime time_;             // otherwise end_of_time
    bool is_abandoned_ = false; // a later restore has ended the lineage
    RestorePlan plan_;
};

// A primary uploads several segments at once, so the last ones of a listing can have gaps that are no loss. Adds the
// files that arrive within seconds. If a file is still to be archived, the archive ends before it.
void close_gaps_of_uploads(const Repository &repository, const RestoreGoal &goal, Catalog &catalog) {
    constexpr std::chrono::seconds upload_timeout{10};
    WalArchive &archive = catalog.archive;
    auto &[timeline, newest] = std::ranges::find_last_if(archive.timelines, [](const auto &entry) {
                                   return !entry.second.segments.empty(); // a backup's timeline has one at least
                               }).front();
    SegmentFiles &files = newest.segments;
    const std::uint64_t last = files.rbegin()->first;
    std::uint64_t segment = std::max(files.begin()->first, last - std::min<std::uint64_t>(last, 2 * transfers_max));
    if (goal.point && repository.which() == Which::first) // the uploads up to it have finished
        segment = std::max(segment, goal.point->lsn / archive.segment_bytes);
    for (; segment < last; segment++) {
        const std::string name = archive.segment_name(timeline, segment);
        if (files.contains(segment))
            continue;
        if (!goal.unarchived_wal.empty() && os::exists(goal.unarchived_wal + "/" + name)) {
            files.erase(files.lower_bound(segment), files.end());
            return;
        }
        if (goal.overrides.accepts_data_loss ||
            !poll_until(upload_timeout, [&] { return is_archived(repository, catalog.info, name); }))
            return;
        const SegmentFiles now = read_archive(repository, catalog.info).timelines[timeline].segments;
        files.insert(now.begin(), now.lower_bound(last));
    }
}

} // namespace

void RestoreOverrides::declare(CommandLine &line) {
    second.declare(line);
    line.option("backup", "LABEL", backup, "start from this backup (default: the newest one that restores)");
    line.option("preload", "LIBRARIES", libraries.emplace(),
                "load these for the replay (default: the preloaded ones that have a WAL resource manager)");
    line.option("major-version", "N", major_version, "restore this version although the stanza continues in another");
    line.flag("accept-data-loss", accepts_data_loss, "stop at a missing or damaged WAL file, instead of failing");
}

void RestoreOverrides::finish(const CommandLine &line) {
    if (!line.given("preload"))
        libraries.reset();
    if (is_injected("gap_accepted"))
        accepts_data_loss = true;
    if (line.given("backup") && backup.empty())
        line.misuse("--backup must not be empty");
    if (line.given("major-version") && std::cmp_not_equal(major_version, local_version() / 10000))
        line.misuse("this pg_hactl restores only PostgreSQL " + std::to_string(local_version() / 10000) +
                    "; run the pg_hactl of the version that --major-version names");
}

RestorePlan choose_plan(const RestoreGoal &goal, const Catalog &catalog) { return Planning(goal, catalog).plan(); }

RestorePlan plan_restore(const Repository &repository, const RestoreGoal &goal) {
    Catalog catalog = read_catalog(repository, read_restorable_info(repository), BackupUse::restore_now);
    close_gaps_of_uploads(repository, goal, catalog);
    return choose_plan(goal, catalog);
}

void print_warnings(const RestorePlan &plan) {
    for (const std::string &reason : plan.skipped)
        std::cerr << "WARNING:  " << reason << "; using backup " << plan.backup.label << "\n";
    if (!plan.gap.empty() && plan.overrides.accepts_data_loss)
        std::cerr << "WARNING:  WAL file " << plan.gap << " is missing, so no commit in it or after it is restored\n";
    if (plan.early_end)
        std::cerr << "WARNING:  the archive of timeline " << plan.lineage.timeline << " has no commit after "
                  << format_instant(*plan.early_end) << "\n";
    if (plan.empty_timeline != 0)
        std::cerr
            << "WARNING:  the archive has no WAL of timeline " << plan.empty_timeline
            << ", so no commit on it is restored\nHINT:  If the repository is a copy, check that it is complete.\n";
    if (plan.rival_timeline != 0)
        std::cerr << "WARNING:  timeline " << plan.rival_timeline << " may have commits before that time that timeline "
                  << plan.lineage.timeline << " lacks\nHINT:  If a manual restore or a forced failover has abandoned "
                  << "commits that you need, add --timeline " << plan.rival_timeline << ".\n";
}

std::uint64_t reserved_bytes(const RestorePlan &plan) { return reserved_segments * plan.segment_bytes; }

void check_disk_space(const RestorePlan &plan, const std::string &directory, const std::string &hint,
                      std::uint64_t reclaimable_bytes) {
    const std::uint64_t wal = (plan.target_segment - plan.first_segment + 2) * plan.segment_bytes;
    const std::uint64_t data = plan.backup.database_bytes + plan.backup.database_bytes / 100 * growth_percent;
    const std::uint64_t needed = data + std::min(wal, pg_wal_bytes_max) + reserved_bytes(plan);
    const std::string place = os::existing_part_of(directory);
    const std::uint64_t available = os::free_bytes(place) + reclaimable_bytes;
    if (available < needed)
        throw NoDiskSpace("not enough disk space in \"" + place + "\": the restore needs " + format_bytes(needed) +
                              ", and " + format_bytes(available) + " are available",
                          hint);
}

} // namespace pg_ha::cli
