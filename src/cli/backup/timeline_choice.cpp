// SPDX-License-Identifier: PostgreSQL
#include "timeline_choice.hpp"

#include "client/failure.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// A deposed primary may have archived commits that it never acknowledged, with a clock that was ahead.
constexpr WallTime clock_skew_max = 60 * one_second;

// Returns 0 if there is none.
std::uint32_t highest_with_wal(const WalArchive &archive, std::uint32_t limit) {
    std::uint32_t highest = 0;
    for (const auto &[timeline, files] : archive.timelines)
        if (timeline < limit && !files.segments.empty())
            highest = timeline;
    return highest;
}

std::optional<WallTime> last_commit_of(const Catalog &catalog, const Lineage &lineage) {
    return last_time_in(catalog, segments_of(lineage, catalog.archive), 0, &WalTimes::last_commit);
}

WallTime first_backup_after(const Catalog &catalog, const Lineage &lineage, const TimelineFork &fork) {
    for (const Backup &backup : catalog.info.backups)
        if (backup.timeline > fork.parent && lineage.contains(backup))
            return first_time(backup);
    return end_of_time;
}

void refuse_second_writer(const Catalog &catalog, const Lineage &lineage, std::uint32_t other, WallTime time) {
    const TimelineFork *fork = lineage.fork_past(other);
    const std::optional<WallTime> last =
        fork != nullptr ? last_abandoned_commit(catalog, lineage, other) : std::nullopt;
    if (fork == nullptr || !last)
        return;
    const WallTime start = start_of_use(catalog, lineage, *fork).time;
    if (fork->is_restore ? *last <= start || time < start
                         : *last <= start + clock_skew_max && last <= last_commit_of(catalog, lineage))
        return;
    const std::string older = std::to_string(other), newer = std::to_string(lineage.timeline);
    throw Failure("the archive has two histories: timeline " + older + " has commits until " + format_instant(*last) +
                      ", but timeline " + newer + " lacks them" +
                      (start == end_of_time ? "" : ", and was in use from " + format_instant(start)),
                  "A copy of the cluster may have archived to this stanza. Add --timeline " + older +
                      " for the original, or --timeline " + newer + " for the copy.");
}

} // namespace

std::optional<WallTime> last_abandoned_commit(const Catalog &catalog, const Lineage &lineage, std::uint32_t timeline) {
    const auto fork = std::ranges::find(lineage.forks, timeline, &TimelineFork::parent);
    return last_time_in(catalog, catalog.archive.timelines.at(timeline).segments,
                        fork == lineage.forks.end() ? 0 : fork->lsn, &WalTimes::last_commit);
}

std::optional<Lineage> newest_lineage(const Catalog &catalog, std::uint32_t limit, WallTime time) {
    const std::uint32_t highest = highest_with_wal(catalog.archive, limit);
    if (highest == 0)
        return std::nullopt;
    Lineage lineage = catalog.lineage_of(highest);
    for (std::uint32_t other = highest; (other = highest_with_wal(catalog.archive, other)) != 0;)
        refuse_second_writer(catalog, lineage, other, time);
    return lineage;
}

const TimelineFork *last_restore(const Lineage &lineage) {
    const auto fork =
        std::find_if(lineage.forks.rbegin(), lineage.forks.rend(), std::mem_fn(&TimelineFork::is_restore));
    return fork == lineage.forks.rend() ? nullptr : &*fork;
}

FirstCommit start_of_use(const Catalog &catalog, const Lineage &lineage, const TimelineFork &fork) {
    FirstCommit start = first_commit_after(catalog, lineage, fork.lsn);
    start.time = std::min(start.time, first_backup_after(catalog, lineage, fork));
    return start;
}

// Failovers form one chain, so the newest timeline leads through all earlier times. Only a restore abandons WAL.
Lineage lineage_at(const Catalog &catalog, Lineage lineage, WallTime time) {
    while (const TimelineFork *fork = last_restore(lineage)) {
        if (first_backup_after(catalog, lineage, *fork) <= time)
            break;
        const FirstCommit start = start_of_use(catalog, lineage, *fork);
        if (start.time <= time)
            break;
        const std::optional<Lineage> before = newest_lineage(catalog, lineage.child_of(*fork), time);
        if (!before && start.is_certain)
            throw Failure("the archive no longer has the timeline that was in use at " + format_instant(time),
                          "The cluster was restored at " + format_instant(start.time) + ". Choose a later time.");
        // The time may be in WAL of the new timeline that the archive lacks.
        if (!before || (!start.is_certain && last_commit_of(catalog, *before) < time))
            break;
        lineage = *before;
    }
    return lineage;
}

// A parent has archived WAL beyond its fork after a restore with another tool, but also as a deposed primary.
std::uint32_t rival_at(const Catalog &catalog, const Lineage &lineage, WallTime time) {
    for (const TimelineFork &fork : lineage.forks) {
        if (fork.is_restore || first_backup_after(catalog, lineage, fork) <= time)
            continue;
        if (first_commit_after(catalog, {fork.parent}, fork.lsn).time <= time &&
            time < start_of_use(catalog, lineage, fork).time)
            return highest_with_wal(catalog.archive, lineage.child_of(fork));
    }
    return 0;
}

} // namespace pg_ha::cli
