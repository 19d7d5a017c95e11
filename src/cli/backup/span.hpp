// SPDX-License-Identifier: PostgreSQL
//
// Which backups lead to the cluster's present state. The repository may also hold others: of a primary that has been
// replaced, from before a restore, or from before a gap in the archive. They must not count as restorable, and must
// not make a good backup expire.
#pragma once

#include "wal_archive.hpp"

namespace pg_ha::cli {

// The backups from which the archive has all WAL of the lineage before the segment `end`, oldest first.
std::vector<Backup> restorable_backups(const RepositoryInfo &info, const WalArchive &archive, const Lineage &lineage,
                                       std::uint64_t end);

// pgBackRest keeps a number of the newest full backups. This returns the number that includes `wanted` of the lineage.
std::uint64_t full_backups_to_keep(const RepositoryInfo &info, const Lineage &lineage, std::uint64_t wanted);

} // namespace pg_ha::cli
