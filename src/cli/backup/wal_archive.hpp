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

// The beginning of the next line, which distinguishes two restores to the same point.
inline constexpr const char *restore_time_mark = "# pg_ha:restored at ";

// A segment's name begins with that of its directory in the archive, which begins with the timeline.
inline constexpr std::size_t segment_name_length = 24, directory_name_length = 16, timeline_digits = 8;

// One line of a history file.
struct TimelineFork {
    std::uint32_t parent = 0;
    std::uint64_t lsn = 0;
    bool is_restore = false; // it has the mark. Otherwise it is a failover, or a restore with another tool.
    std::string restore_time{};

    bool operator==(const TimelineFork &) const = default;
};

// The path of each segment's file in the archive. It is empty if the segment was archived, but is lost or unusable.
using SegmentFiles = std::map<std::uint64_t, std::string>;

struct ArchivedTimeline {
    bool has_history = false;
    SegmentFiles segments{};
};

struct WalArchive {
    std::string path; // in the repository: "archive/main/15-1"
    std::uint64_t segment_bytes = 0;
    std::map<std::uint32_t, ArchivedTimeline> timelines;

    [[nodiscard]] std::string segment_name(std::uint32_t timeline, std::uint64_t segment) const;
    [[nodiscard]] bool has_segment(std::uint32_t timeline, std::uint64_t segment) const;
};

// A timeline with its ancestors.
struct Lineage {
    std::uint32_t timeline = 0;
    std::vector<TimelineFork> forks{}; // oldest first

    // The timeline whose file has this segment. The segment of a fork belongs to the child.
    [[nodiscard]] std::uint32_t timeline_of(std::uint64_t segment, std::uint64_t segment_bytes) const;
    [[nodiscard]] bool contains(std::uint32_t other, std::uint64_t lsn) const;
    [[nodiscard]] bool contains(const Backup &backup) const;
    [[nodiscard]] std::uint32_t child_of(const TimelineFork &fork) const;

    // The fork with which this lineage's timelines pass the number `other`, or null if it has none.
    [[nodiscard]] const TimelineFork *fork_past(std::uint32_t other) const;
};

SegmentFiles segments_of(const Lineage &lineage, const WalArchive &archive);

// From the history file in a member's pg_wal.
Lineage local_lineage(const std::string &data_directory, std::uint32_t timeline);

// No restore reads the history of an earlier one, and pgBackRest expires it. `info` must have a backup.
std::uint32_t oldest_needed_timeline(const RepositoryInfo &info);

std::string archive_path(const Repository &repository, const RepositoryInfo &info);

std::uint64_t lsn_value(const std::string &text); // "0/3000028"; throws Failure
std::string history_file_name(std::uint32_t timeline);
std::vector<TimelineFork> parse_history(const std::string &text);

// Throws Failure if the repository has no backup, or one of another major version than this host's programs.
RepositoryInfo read_restorable_info(const Repository &repository);

// All three throw Failure.
WalArchive read_archive(const Repository &repository, const RepositoryInfo &info);
Lineage read_lineage(const Repository &repository, const WalArchive &archive, std::uint32_t timeline);
bool is_archived(const Repository &repository, const RepositoryInfo &info, const std::string &segment_name);

} // namespace pg_ha::cli
