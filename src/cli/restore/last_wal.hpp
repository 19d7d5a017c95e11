// SPDX-License-Identifier: PostgreSQL
//
// Archives the last WAL of a cluster that has stopped permanently, so that a second restore can reach all its commits.
//
// It includes the unfinished segment, so it must never run while a server could continue that timeline.
#pragma once

#include "cli/backup/repository.hpp"
#include "core/types.hpp"

namespace pg_ha::cli {

// The last record in its pg_wal, or all zeros. The watermark would be too low after a power loss.
Position end_of_wal(const std::string &data_directory);

// Why archive_last_wal() would fail to write; empty if nothing is known against it. The server may still run. Throws
// Failure if the repository cannot be read.
std::string last_wal_problem(const Repository &repository, const std::string &data_directory);

// The name of a file in pg_wal after that segment that has a commit. Empty if there is none.
std::string unarchived_commit(const std::string &data_directory, const std::string &last_archived);

// Returns the highest timeline that the archive has afterwards.
std::uint32_t archive_last_wal(const Repository &repository, const std::string &data_directory);

// The restored cluster archives a placeholder for each history file that the archive lacks. This replaces them by
// the files that the old data's WAL needs.
void replace_history_placeholders(const Repository &repository, const std::string &data_directory);

// A server that replayed CREATE TABLESPACE on the old data would write into the member's tablespace. This changes
// the WAL as the replay of a restored copy does, so archive it first if possible.
void detach_from_tablespaces(const std::string &data_directory);

} // namespace pg_ha::cli
