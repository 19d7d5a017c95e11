// SPDX-License-Identifier: PostgreSQL
//
// Removes the state files in pg_twophase that a recovery must not see. Each is outside the range of transaction IDs of
// the checkpoint at which that recovery starts.
//
// - A future file is from a later checkpoint, and the WAL has its transaction too. PostgreSQL 17 and 18 try to remove
//   it under the wrong epoch. They then skip the WAL record because the file exists, and so lose the transaction.
// - An ancient file has outlived its transaction in that way. It stops the start once pg_xact is truncated.
//
// Must never remove a file inside the range, which may be its transaction's only record.
#pragma once

#include <cstdint>
#include <string>

namespace pg_ha {
inline namespace member_files {

// Keeps the files from `oldest` up to, but without, `next`. The range may wrap around.
void keep_two_phase_files(const std::string &data_directory, std::uint32_t oldest, std::uint32_t next);

// Takes the range from the checkpoint that backup_label names, or else from the control file. No recovery may have read
// the files yet. Returns false, and removes nothing, if there are files but that checkpoint is not readable.
bool prune_two_phase_files(const std::string &program_directory, const std::string &data_directory);

} // namespace member_files
} // namespace pg_ha
