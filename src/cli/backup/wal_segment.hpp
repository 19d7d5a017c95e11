// SPDX-License-Identifier: PostgreSQL
//
// Prepares a WAL segment for a recovery beside a running member.
//
// The record of CREATE TABLESPACE has an absolute path, and PostgreSQL has no setting that maps it. A copy that
// replayed it would share that directory with the member, and overwrite the member's files. Without the record,
// recovery creates the tablespace's directories inside pg_tblspc when it first needs them.
#pragma once

#include <cstdint>
#include <span>

namespace pg_ha::cli {

// Returns the LSN of the last record that begins and ends in the segment, or 0. With `disables_tablespaces`, it turns
// each record of CREATE TABLESPACE into a no-op. A record whose checksum was wrong still has a wrong one.
std::uint64_t scan_segment(std::span<unsigned char> segment, bool disables_tablespaces);

} // namespace pg_ha::cli
