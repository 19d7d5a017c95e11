// SPDX-License-Identifier: PostgreSQL
//
// The history files in pg_wal.
#pragma once

#include "core/configuration.hpp"

namespace pg_ha {

// Before recovery starts: drops the placeholders behind the newest real history file.  They are left
// by a promotion that never finished; recovery would take the last one for the newest timeline and
// refuse to start.  Null, or what failed (errno is set).  Raises nothing, uses no C++ object.
const char *remove_stale_placeholders();

// Before recovery starts, in the postmaster: drops histories of newer timelines that do not contain this server's own
// WAL, which recovery would die of, and the placeholders behind what is left.  Null, or what failed (errno is set).  May
// raise.
const char *remove_foreign_histories();

// Before recovery or a stream starts: makes the files that are missing before the newest history.  How many.  Throws what
// std::runtime_error says if it can't; calls nothing of PostgreSQL that raises.
int complete_histories();

std::string history_path(std::uint32_t timeline);
std::uint64_t first_segment_in_directory(); // in pg_wal; 0: there is none

// What lies before and in this timeline: oldest first, the last one growing.  Throws BackendError.
History history_of(Timeline timeline);

// Gives a number that has no timeline the history of the one after it, whose past is the same.  What is there stays.
// Throws std::system_error.
void fill_placeholder(std::uint32_t number, std::uint32_t after);

// The newest timeline that this data directory has a history of.
Timeline newest_timeline();

// By the control file: the timeline of the newest checkpoint, or of WAL replayed or written after it.  May raise.
Timeline timeline_of_wal();

// The same if the server is writable, or was when it ended; none for a standby or a base backup.  May raise.
Timeline timeline_written();

} // namespace pg_ha
