// SPDX-License-Identifier: PostgreSQL
//
// WAL that the archive lacks when its primary is gone.  See archive.cpp.
#pragma once

#include "core/retention.hpp"
#include "shared/shmem.hpp"

#include <optional>
#include <string>

namespace pg_ha {

// Postmaster, before recovery: reports what a server that went down as a primary knows of the archive, and removes from
// pg_wal what an interrupted promotion would otherwise get into the archive.
void archive_at_start();

struct ArchiveReport {
    std::optional<RetentionRow> row; // for ha_slots; none: nothing is archived here, or nothing is known
    std::string event, alarm;        // empty: nothing to tell
};

// Manager worker only, both once a second, the second once the members are known.
void note_standby();
ArchiveReport keep_archive_whole(const Snapshot &snapshot, const RetentionSight &sight);
void keep_nothing_for_archive();

// Manager worker of a primary: its predecessor's WAL may have to be archived first.  True for 12 s at most.
bool archive_debt_is_unmarked();

} // namespace pg_ha
