// SPDX-License-Identifier: PostgreSQL
#include "span.hpp"

#include "pgbackrest.hpp"
#include "timeline_choice.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

RestorableSpan span_of_lineage(const Catalog &catalog, std::uint32_t timeline,
                               std::optional<std::uint64_t> first_unarchived) {
    const RestorePlan plan = choose_plan(
        {.time = TargetTime{.is_latest = true}, .chosen_timeline = timeline, .first_unarchived = first_unarchived},
        catalog);
    std::vector<Backup> backups = plan.fallbacks;
    backups.push_back(plan.backup);
    std::ranges::sort(backups, {}, &Backup::label);
    while (!catalog.defect_of(backups.front().label).empty())
        backups.erase(backups.begin());
    return {backups, backups.front().stop + 1, plan.skipped.empty() ? "" : plan.skipped.front()};
}

// A time before a restore is restored from the timeline that the restore has abandoned. If that one has no plan, this
// throws and leaves `since` at the restore.
void follow_restores(const Catalog &catalog, Lineage lineage, std::int64_t &since) {
    const std::int64_t earliest = since;
    while (const TimelineFork *fork = last_restore(lineage)) {
        const WallTime start = start_of_use(catalog, lineage, *fork).time;
        if (start <= since * one_second)
            return;
        if (start != end_of_time)
            since = start / one_second + 1;
        const std::optional<Lineage> before = newest_lineage(catalog, lineage.child_of(*fork), end_of_time);
        if (!before)
            return;
        lineage = *before;
        since = std::max(earliest, span_of_lineage(catalog, lineage.timeline, std::nullopt).since);
    }
}

} // namespace

RestorableSpan restorable_span(const Catalog &catalog, std::uint32_t timeline,
                               std::optional<std::uint64_t> first_unarchived) {
    RestorableSpan span;
    try {
        span = span_of_lineage(catalog, timeline, first_unarchived);
        follow_restores(catalog, catalog.lineage_of(timeline), span.since);
    } catch (const PgBackRestError &) {
        throw; // an error of the storage is no refusal
    } catch (const Failure &failure) {
        if (span.backups.empty())
            span.problem = failure.what();
    }
    return span;
}

} // namespace pg_ha::cli
