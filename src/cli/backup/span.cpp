// SPDX-License-Identifier: PostgreSQL
#include "span.hpp"

namespace pg_ha::cli {

std::vector<Backup> restorable_backups(const RepositoryInfo &info, const WalArchive &archive, const Lineage &lineage,
                                       std::uint64_t end) {
    std::uint64_t first = end;
    while (first > 0 && archive.time_of(lineage.timeline_of(first - 1, archive.segment_bytes), first - 1))
        first--;
    std::vector<Backup> backups;
    for (const Backup &backup : info.backups)
        if (lineage.contains(backup) && lsn_value(backup.start_lsn) / archive.segment_bytes >= first)
            backups.push_back(backup);
    return backups;
}

std::uint64_t full_backups_to_keep(const RepositoryInfo &info, const Lineage &lineage, std::uint64_t wanted) {
    std::uint64_t keep = wanted, passed = 0;
    for (auto backup = info.backups.rbegin(); backup != info.backups.rend() && passed < keep; ++backup) {
        if (backup->type != "full")
            continue;
        passed++;
        if (!lineage.contains(*backup))
            keep++;
    }
    return keep;
}

} // namespace pg_ha::cli
