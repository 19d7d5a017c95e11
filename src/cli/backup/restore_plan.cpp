// SPDX-License-Identifier: PostgreSQL
#include "restore_plan.hpp"

#include "cli/output/table.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <iostream>
#include <limits>

namespace pg_ha::cli {

namespace {

constexpr std::uint64_t reserved_segments = 8;
constexpr std::uint64_t pg_wal_bytes_max = 3ULL << 30; // restartpoints recycle the rest
constexpr std::uint64_t growth_percent = 10;

// The first time that a backup can restore.
WallTime first_time(const Backup &backup) { return (backup.stop + 1) * one_second; }

// Of the timelines below `limit`, the one whose WAL has arrived last. 0 if there is none.
std::uint32_t last_active_timeline(const WalArchive &archive, std::uint32_t limit) {
    std::pair<std::int64_t, std::uint32_t> last{0, 0};
    for (const auto &[timeline, files] : archive.timelines)
        if (timeline < limit && !files.segments.empty())
            last = std::max(last, {files.segments.rbegin()->second, timeline});
    return last.second;
}

// Of the forks that have happened after `time`, the first one that `is_wanted`. Returns its child timeline, or 0.
template <class Predicate> std::uint32_t forked_after(const Lineage &lineage, const RepositoryInfo &info,
                                                      const WalArchive &archive, WallTime time,
                                                      const Predicate &is_wanted) {
    for (std::size_t i = 0; i < lineage.forks.size(); i++) {
        const std::uint32_t child = i + 1 < lineage.forks.size() ? lineage.forks[i + 1].parent : lineage.timeline;
        const auto files = archive.timelines.find(child);
        // In a repository that was copied, the files have the time of the copy. The backups keep their times.
        const auto proves_earlier = [&](const Backup &backup) {
            return backup.timeline >= child && first_time(backup) <= time && lineage.contains(backup);
        };
        if (is_wanted(lineage.forks[i]) && files != archive.timelines.end() &&
            files->second.history_time * one_second > time && std::ranges::none_of(info.backups, proves_earlier))
            return child;
    }
    return 0;
}

// Failovers form one chain, so the newest timeline leads through all earlier times. Only a restore abandons WAL.
Lineage lineage_at(Lineage lineage, const RepositoryInfo &info, const WalArchive &archive, WallTime time,
                   const LineageReader &lineage_of) {
    const auto is_restore = [](const TimelineFork &fork) { return fork.is_restore; };
    while (const auto before = last_active_timeline(archive, forked_after(lineage, info, archive, time, is_restore)))
        lineage = lineage_of(before);
    return lineage;
}

// A parent has archived WAL beyond its fork after a restore with another tool, but also as a deposed primary.
std::uint32_t rival_at(const Lineage &lineage, const RepositoryInfo &info, const WalArchive &archive, WallTime time) {
    const auto has_continued = [&](const TimelineFork &fork) {
        const std::uint64_t segment = fork.lsn / archive.segment_bytes;
        return archive.time_of(fork.parent, segment) &&
               archive.time_of(fork.parent, segment - 1).value_or(0) * one_second <= time;
    };
    return last_active_timeline(archive, forked_after(lineage, info, archive, time, has_continued));
}

Lineage current_lineage(const RestoreGoal &goal, const WalArchive &archive, const LineageReader &lineage_of) {
    if (goal.chosen_timeline != 0 && !archive.timelines.contains(goal.chosen_timeline))
        throw Failure("the archive has no timeline " + std::to_string(goal.chosen_timeline));
    for (const std::uint32_t timeline :
         {goal.chosen_timeline, goal.point ? goal.point->timeline : 0, goal.cluster_timeline,
          last_active_timeline(archive, std::numeric_limits<std::uint32_t>::max())})
        if (archive.timelines.contains(timeline))
            return lineage_of(timeline);
    throw Failure("the archive has no WAL", "No backup can be restored without it. Run \"pg_hactl backup now\".");
}

// The archived segments of a lineage, each with its time of arrival.
using Segments = std::map<std::uint64_t, std::int64_t>;

Segments segments_of(const Lineage &lineage, const WalArchive &archive) {
    Segments segments;
    for (const auto &[timeline, files] : archive.timelines)
        for (const auto &[segment, time] : files.segments)
            if (lineage.timeline_of(segment, archive.segment_bytes) == timeline)
                segments.emplace(segment, time);
    return segments;
}

std::optional<std::uint64_t> first_gap(const Segments &segments, std::uint64_t first, std::uint64_t end) {
    for (std::uint64_t segment = first; segment < end; segment++)
        if (!segments.contains(segment))
            return segment;
    return std::nullopt;
}

std::vector<Backup> backups_of(const Lineage &lineage, const RepositoryInfo &info) {
    std::vector<Backup> backups;
    for (const Backup &backup : info.backups)
        if (lineage.contains(backup))
            backups.push_back(backup);
    if (backups.empty())
        throw Failure("no backup leads to timeline " + std::to_string(lineage.timeline),
                      "\"pg_hactl backup list\" shows the backups, and \"pg_hactl backup now\" makes one.");
    return backups;
}

const Backup &choose_backup(const RestoreGoal &goal, const std::vector<Backup> &backups) {
    for (auto backup = backups.rbegin(); backup != backups.rend(); ++backup)
        if (goal.time ? goal.time->is_latest || first_time(*backup) <= goal.time->instant
                      : lsn_value(backup->stop_lsn) < goal.point.value_or(RestorePoint{}).lsn)
            return *backup;
    throw Failure((goal.time ? format_instant(goal.time->instant) : "the restore point") +
                      " is before the end of the oldest backup",
                  "The earliest time that can be restored is " + format_instant(first_time(backups.front())) + ".");
}

void check_archive_reaches(WallTime time, const Segments &segments) {
    const WallTime end = segments.empty() ? 0 : (segments.rbegin()->second + 1) * one_second;
    if (time > end)
        throw NotArchivedYet(format_instant(time) + " is after the end of the archive, and no primary can archive more",
                             "The latest time that can be restored is " + format_instant(end) +
                                 ". \"--to latest\" restores all that is archived.");
}

// The last segment that recovery is sure to need. Each segment is complete before it is archived.
std::uint64_t last_needed_segment(const RestoreGoal &goal, const RestorePlan &plan, const Segments &segments) {
    std::uint64_t last = (lsn_value(plan.backup.stop_lsn) - 1) / plan.segment_bytes;
    if (!goal.time)
        return goal.point ? (goal.point->lsn - 1) / plan.segment_bytes : last;
    for (const auto &[segment, time] : segments)
        if (goal.time->is_latest || (time + 1) * one_second <= goal.time->instant)
            last = std::max(last, segment);
    return last;
}

} // namespace

RestorePlan choose_plan(const RestoreGoal &goal, const RepositoryInfo &info, const WalArchive &archive,
                        const LineageReader &lineage_of) {
    RestorePlan plan;
    const Lineage current = current_lineage(goal, archive, lineage_of);
    const bool follows_time = goal.time && !goal.time->is_latest && goal.chosen_timeline == 0;
    plan.lineage = follows_time ? lineage_at(current, info, archive, goal.time->instant, lineage_of) : current;
    plan.rival_timeline = follows_time ? rival_at(plan.lineage, info, archive, goal.time->instant) : 0;
    plan.segment_bytes = archive.segment_bytes;
    const std::vector<Backup> backups = backups_of(plan.lineage, info);
    plan.backup = choose_backup(goal, backups);
    if (goal.time)
        plan.time = goal.time->is_latest ? end_of_time : goal.time->instant;
    else if (goal.point)
        plan.restore_point = goal.point->name;

    const Segments segments = segments_of(plan.lineage, archive);
    const auto name_of = [&](std::uint64_t segment) {
        return archive.segment_name(plan.lineage.timeline_of(segment, archive.segment_bytes), segment);
    };
    plan.first_segment = lsn_value(plan.backup.start_lsn) / archive.segment_bytes;
    plan.target_segment = last_needed_segment(goal, plan, segments);
    if (const auto gap = first_gap(segments, plan.first_segment, plan.target_segment + 1))
        throw Failure("WAL file " + name_of(*gap) + " is missing from the archive",
                      "Backup " + plan.backup.label + " cannot be restored beyond that file. Make a new backup with " +
                          "\"pg_hactl backup now\".");
    plan.last_segment = segments.rbegin()->first;
    if (goal.time && !goal.time->is_latest && !goal.point && plan.lineage.timeline == current.timeline)
        check_archive_reaches(goal.time->instant, segments);
    const std::uint64_t oldest = lsn_value(backups.front().start_lsn) / archive.segment_bytes;
    if (const auto gap = first_gap(segments, oldest, plan.first_segment))
        plan.older_gap = name_of(*gap);
    return plan;
}

RestorePlan plan_restore(const Repository &repository, const RestoreGoal &goal) {
    const RepositoryInfo info = read_restorable_info(repository);
    const WalArchive archive = read_archive(repository, info);
    return choose_plan(goal, info, archive,
                       [&](std::uint32_t timeline) { return read_lineage(repository, archive, timeline); });
}

void warn_of_rival_timeline(const RestorePlan &plan) {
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
