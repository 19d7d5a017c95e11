// SPDX-License-Identifier: PostgreSQL
//
// After a rewind, recovery must find the primary's copy of the WAL segment in which the timelines fork. Without that
// file, PostgreSQL falls back to this member's own copy, and replays diverged records on the rewound files.
#pragma once

#include "kept_wal.hpp"

namespace pg_ha::rejoin {

// The name of the segment with this LSN, for a server on `timeline` whose history file has this text.
std::string segment_in_history(const std::string &history, Timeline timeline, Lsn lsn, std::uint64_t segment_bytes);

// Returns the name of that segment. Throws CannotRewind if neither the primary nor the archive has it.
std::string find_fork_segment(const Places &places, const RejoinJournal &journal, std::uint64_t segment_bytes);

// Restores the segment from the archive unless pg_rewind has copied it. Throws CannotRewind if that fails.
void require_fork_segment(const Places &places, const RejoinJournal &journal, const std::string &name,
                          std::uint64_t segment_bytes);

} // namespace pg_ha::rejoin
