// SPDX-License-Identifier: PostgreSQL
//
// What a repository holds, from "pgbackrest info". An unreadable repository must never appear as an empty one.
#pragma once

#include "repository.hpp"
#include "target_time.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct Backup {
    std::string label; // "20261227-081500F"
    std::string type;  // "full", "diff" or "incr"
    std::string prior; // the label of the backup that it is based on

    // In seconds since 1970, rounded down. Only a time after `stop` + 1 is sure to be restorable from this backup.
    std::int64_t start = 0;
    std::int64_t stop = 0;

    int postgres_major = 0;
    std::uint32_t timeline = 0;
    std::string start_wal, stop_wal; // segment names
    std::string start_lsn, stop_lsn; // "0/3000028"

    std::uint64_t database_bytes = 0; // after a restore
    std::uint64_t stored_bytes = 0;   // what this backup has added to the repository
    bool has_page_errors = false;
    std::string libraries; // the server's shared_preload_libraries, if pg_hactl has annotated the backup
};

inline constexpr const char *libraries_annotation = "shared_preload_libraries";

// The first time that a backup can restore.
inline WallTime first_time(const Backup &backup) { return (backup.stop + 1) * one_second; }

// One database system of a stanza, which gets another one with each "pgbackrest stanza-upgrade".
struct RepositoryInfo {
    bool has_stanza = false;
    std::uint64_t system_identifier = 0;
    int postgres_major = 0;
    std::string archive_id;      // "15-1", the directory in archive/STANZA
    std::vector<Backup> backups; // oldest first

    // The backups of the other database systems, and those of a stopped server, which have no WAL.
    std::vector<Backup> other_backups;

    // Segment names, empty if the archive is. The order is by timeline first.
    std::string oldest_wal, newest_wal;

    // The major version of the stanza's last system, which alone accepts WAL and backups. 0 if that is this one.
    int continuing_major = 0;

    [[nodiscard]] bool is_last_system() const { return has_stanza && continuing_major == 0; }
};

inline constexpr int last_system = 0;

// Both return the last system of that (or this host's) major version, or else the last of all. They throw Failure if
// the repository cannot be read.
RepositoryInfo parse_info(const std::string &json, int postgres_major = last_system);
RepositoryInfo read_info(const Repository &repository, std::optional<int> postgres_major = std::nullopt,
                         std::chrono::seconds timeout = std::chrono::minutes(10));

// Also throws Failure if the stanza is missing, as on storage that is not mounted.
RepositoryInfo read_stanza(const Repository &repository);

// The same for a repository that the user has just named. The hint lists the stanzas that exist.
RepositoryInfo read_named_stanza(const Repository &repository);

// A sentence about the backups of other major versions, which begins with a space. Empty if there are none.
std::string other_versions_hint(const RepositoryInfo &info);

} // namespace pg_ha::cli
