// SPDX-License-Identifier: PostgreSQL
//
// The command line of pg_rewind, and what its dry run reveals. Nothing here changes the member's data files.
#pragma once

#include "kept_wal.hpp"
#include "os/process.hpp"

namespace pg_ha::rejoin {

// pg_rewind treats everything in a tablespace's location, or behind the link pg_wal, as this server's data. Throws
// CannotRewind if there is something else, such as a dump, kept data or another version's tablespace.
void refuse_foreign_files(const std::string &data);

// For the member's directories, which must be hidden. The caller flushes them afterwards.
os::Command pg_rewind_command(const RejoinJournal &journal);

// Ends before the copy. pg_rewind reads WAL from the last common checkpoint on, so segments that this member has
// removed are restored from the archive.
os::Ran dry_run_pg_rewind(const RejoinJournal &journal, std::uint64_t segment_bytes);

// True if it could not connect. That passes: the primary has too many sessions, or is busy with an election.
bool not_let_in(const os::Ran &ran);

// Where WAL replay begins after the rewind. Throws std::runtime_error if the checkpoint record cannot be read.
Lsn redo_of(const RejoinJournal &journal, const Divergence &found, std::uint64_t segment_bytes);

// Throws std::runtime_error if the disk cannot take what the dry run with this output would copy.
void require_space_for_rewind(const RejoinJournal &journal, const std::string &output);

} // namespace pg_ha::rejoin
