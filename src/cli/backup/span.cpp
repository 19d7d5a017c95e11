// SPDX-License-Identifier: PostgreSQL
#include "span.hpp"

#include "pgbackrest.hpp"
#include "timeline_choice.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// Runs `decide`, and returns its refusal. An error of the storage is none.
std::string refusal_of(const std::function<void()> &decide) {
    try {
        decide();
        return "";
    } catch (const PgBackRestError &) {
        throw;
    } catch (const Failure &failure) {
        return failure.what();
    }
}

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
    const std::string refusal = refusal_of([&] {
        span = span_of_lineage(catalog, timeline, first_unarchived);
        follow_restores(catalog, catalog.lineage_of(timeline), span.since);
    });
    if (span.backups.empty())
        span.problem = refusal;
    return span;
}

} // namespace pg_ha::cli
