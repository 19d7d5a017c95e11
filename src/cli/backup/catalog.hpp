// SPDX-License-Identifier: PostgreSQL
//
// All that a restore, a check or an expiry may know of a stanza. It has only what the repository's bytes say, so each
// copy of a repository gives the same decisions on each host.
#pragma once

#include "pgbackrest.hpp"
#include "wal_archive.hpp"
#include "wal_segment.hpp"

#include <functional>

namespace pg_ha::cli {

// The functions read the repository at their first call, and throw PgBackRestError if they cannot.
struct Catalog {
    RepositoryInfo info;
    WalArchive archive;
    std::function<Lineage(std::uint32_t timeline)> lineage_of{};

    // Why the backup's files are incomplete; empty if they are complete.
    std::function<std::string(const std::string &label)> defect_of{};

    // The times in that file of the archive, from `lsn` on. Nothing if it is damaged.
    std::function<std::optional<WalTimes>(const std::string &file, std::uint64_t lsn)> times_in{};

    [[nodiscard]] std::uint64_t start_segment(const Backup &backup) const;
    [[nodiscard]] std::uint64_t stop_segment(const Backup &backup) const;
};

// pgBackRest restores a backup that has only the copy of its manifest. But its next backup or expiry deletes that
// backup and those that are based on it, so neither the status nor a deletion may count on them.
enum class BackupUse : std::uint8_t { restore_now, keep };

Catalog read_catalog(const Repository &repository, const RepositoryInfo &info, BackupUse use);

struct FirstCommit {
    WallTime time = end_of_time;
    bool is_certain = false; // there is one, and no WAL before it is lost
};

FirstCommit first_commit_after(const Catalog &catalog, const Lineage &lineage, std::uint64_t lsn);

// The last value of that field in these segments, from `lsn` on.
std::optional<WallTime> last_time_in(const Catalog &catalog, const SegmentFiles &segments, std::uint64_t lsn,
                                     std::optional<WallTime> WalTimes::*field);

// Compares a backup's manifest with the list of files in the repository. It reads no stored file, so only a restore
// test finds wrong bytes.

// Returns the files in the directory of that backup.
using BackupLister = std::function<const FileSizes &(const std::string &label)>;

// Names a file that the backup needs and that is missing or too short, also in an earlier backup. Empty if none is.
std::string manifest_defect(const std::string &manifest, const std::string &label, const BackupLister &files_of);

} // namespace pg_ha::cli
