// SPDX-License-Identifier: PostgreSQL
//
// Archives the last WAL of a cluster that has stopped permanently, so that a second restore can reach all its commits.
//
// It includes the unfinished segment, so it must never run while a server could continue that timeline.
#pragma once

#include "cli/backup/repository.hpp"
#include "core/types.hpp"

namespace pg_ha::cli {

std::string history_file_name(std::uint32_t timeline);

// The end of the WAL that the member has reported or acknowledged. All zeros if that is unknown.
Position end_of_wal(const std::string &data_directory);

// Returns the highest timeline that the archive has afterwards.
std::uint32_t archive_last_wal(const Repository &repository, const std::string &data_directory);

} // namespace pg_ha::cli
