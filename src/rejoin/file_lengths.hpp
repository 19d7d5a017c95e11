// SPDX-License-Identifier: PostgreSQL
//
// The files that pg_rewind finds when it starts, with their lengths, in the file rejoin.lengths of the state directory.
//
// pg_rewind flushes only at its end, and trusts the part of a relation file that exists. After a power loss, what an
// interrupted run has added can read as zeros. So it is removed before the next run, which copies it again. Blocks
// that were overwritten in place need no such care, because each run finds them in the WAL.
#pragma once

#include "kept_wal.hpp"

namespace pg_ha::rejoin {

void record_file_lengths(const Places &places, const RejoinJournal &journal);

// Removes new files, and truncates longer ones. Returns false, without a change, if this rejoin has recorded no
// lengths, as in release 1.2.
bool restore_file_lengths(const Places &places, const RejoinJournal &journal);

void forget_file_lengths(const Places &places);

} // namespace pg_ha::rejoin
