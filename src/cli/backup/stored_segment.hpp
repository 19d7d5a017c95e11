// SPDX-License-Identifier: PostgreSQL
//
// Reads a WAL segment from the repository without a data directory, which "pgbackrest archive-get" needs.
#pragma once

#include "repository.hpp"

#include <span>

namespace pg_ha::cli {

// pgBackRest puts the SHA-1 of a segment into the name of its file, but does not compare it when it reads the file.
bool has_checksum_of(const std::string &path, std::span<const unsigned char> segment);

// Returns no bytes if the file is missing or damaged. Throws PgBackRestError if the repository cannot be read.
std::vector<unsigned char> read_stored_segment(const Repository &repository, const std::string &path,
                                               std::uint64_t segment_bytes);

} // namespace pg_ha::cli
