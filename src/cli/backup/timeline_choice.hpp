// SPDX-License-Identifier: PostgreSQL
//
// Finds the timeline that a cluster was on at a given time.
//
// Each failover and each restore takes a higher timeline. While a stanza has one writer, all commits on a timeline
// therefore precede all commits on the higher ones. If the WAL contradicts that, the user has to choose.
#pragma once

#include "catalog.hpp"

namespace pg_ha::cli {

inline constexpr std::uint32_t no_timeline_limit = UINT32_MAX;

// The highest timeline below `limit` that has WAL; nothing if there is none. Throws Failure if a second cluster was
// writing to the stanza before `time`.
std::optional<Lineage> newest_lineage(const Catalog &catalog, std::uint32_t limit, WallTime time);

// Null if pg_hactl has made none of its timelines by a restore.
const TimelineFork *last_restore(const Lineage &lineage);

// The first commit of the cluster after that fork, or the end of its first backup if that is earlier.
FirstCommit start_of_use(const Catalog &catalog, const Lineage &lineage, const TimelineFork &fork);

// Goes back through the restores that happened after `time`. Throws as newest_lineage() does.
Lineage lineage_at(const Catalog &catalog, Lineage lineage, WallTime time);

// The last commit on `timeline` that the lineage lacks.
std::optional<WallTime> last_abandoned_commit(const Catalog &catalog, const Lineage &lineage, std::uint32_t timeline);

// Another timeline that may have been in use at that time, but that pg_hactl did not abandon; 0 if there is none.
std::uint32_t rival_at(const Catalog &catalog, const Lineage &lineage, WallTime time);

} // namespace pg_ha::cli
