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

// Returns the highest timeline that the archive has afterwards.
std::uint32_t archive_last_wal(const Repository &repository, const std::string &data_directory);

// A server that replayed CREATE TABLESPACE on the old data would write into the member's tablespace. Call this only
// after the WAL has been archived.
void detach_from_tablespaces(const std::string &data_directory);

} // namespace pg_ha::cli
