// SPDX-License-Identifier: PostgreSQL
//
// The WAL files and timelines in a repository, and the path through them that leads to one timeline.
#pragma once

#include "info.hpp"
#include "repository.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

// recover() puts this comment after the line of its own fork. PostgreSQL copies it into all later history files.
inline constexpr const char *restore_mark = "# pg_ha:restore";

// One line of a history file.
struct TimelineFork {
    std::uint32_t parent = 0;
    std::uint64_t lsn = 0;
    bool is_restore = false; // it has the mark. Otherwise it is a failover, or a restore with another tool.
};

// Times are those at which the repository received the file, in seconds since 1970.
struct ArchivedTimeline {
    std::int64_t history_time = 0; // 0: it has no history file
    std::map<std::uint64_t, std::int64_t> segments{};
};

struct WalArchive {
    std::string path; // in the repository: "archive/main/15-1"
    std::uint64_t segment_bytes = 0;
    std::map<std::uint32_t, ArchivedTimeline> timelines;

    [[nodiscard]] std::string segment_name(std::uint32_t timeline, std::uint64_t segment) const;
    [[nodiscard]] std::optional<std::int64_t> time_of(std::uint32_t timeline, std::uint64_t segment) const;
};

// A timeline with its ancestors.
struct Lineage {
    std::uint32_t timeline = 0;
    std::vector<TimelineFork> forks{}; // oldest first

    // The timeline whose file has this segment. The segment of a fork belongs to the child.
    [[nodiscard]] std::uint32_t timeline_of(std::uint64_t segment, std::uint64_t segment_bytes) const;
    [[nodiscard]] bool contains(std::uint32_t other, std::uint64_t lsn) const;
    [[nodiscard]] bool contains(const Backup &backup) const;
};

std::uint64_t lsn_value(const std::string &text); // "0/3000028"; throws Failure
std::string history_file_name(std::uint32_t timeline);
std::vector<TimelineFork> parse_history(const std::string &text);

// Throws Failure if the repository has no backup, or one of another major version than this host's programs.
RepositoryInfo read_restorable_info(const Repository &repository);

// "pgbackrest info" lists a backup even if its files, or those that it is based on, have been deleted.
void erase_deleted_backups(const Repository &repository, RepositoryInfo &info);

bool has_history_file(const Repository &repository, const RepositoryInfo &info, std::uint32_t timeline);

// All three throw Failure. `info` must have a backup.
WalArchive read_archive(const Repository &repository, const RepositoryInfo &info);
Lineage read_lineage(const Repository &repository, const WalArchive &archive, std::uint32_t timeline);
bool is_archived(const Repository &repository, const RepositoryInfo &info, const std::string &segment_name);

} // namespace pg_ha::cli
