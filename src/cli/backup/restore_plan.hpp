// SPDX-License-Identifier: PostgreSQL
//
// Chooses the backup and the timeline for a restore, and refuses a target that the repository cannot reach.
#pragma once

#include "catalog.hpp"

#include "cli/command/command_line.hpp"
#include "client/failure.hpp"
#include "second_option.hpp"

#include <optional>
#include <string>

namespace pg_ha::cli {

// A restore point of the cluster whose WAL is in the archive.
struct RestorePoint {
    std::string name;
    std::uint32_t timeline = 0;
    std::uint64_t lsn = 0;
};

// The options with which a user replaces an automatic choice, besides --timeline.
struct RestoreOverrides {
    std::string backup{};
    std::optional<std::string> libraries{};
    bool accepts_data_loss = false;
    SecondOption second{};
    unsigned major_version = 0; // is wanted although the stanza continues in another

    bool operator==(const RestoreOverrides &) const = default;
    void declare(CommandLine &line);
    void finish(const CommandLine &line); // after parsing
};

struct RestoreGoal {
    // Without a time, the target is `point`. With a time, `point` proves that the archive reaches the present.
    std::optional<TargetTime> time{};
    std::optional<RestorePoint> point{};

    std::uint32_t cluster_timeline = 0; // the current one; 0: unknown, so the highest one
    std::uint32_t chosen_timeline = 0;  // by the user; 0: the one that the cluster was on at that time
    RestoreOverrides overrides{};

    // For a check of a running cluster: the archive must have all segments before this one, and may lack later ones.
    std::optional<std::uint64_t> first_unarchived{};

    // A member's pg_wal, if the restore is going to archive the cluster's last WAL.
    std::string unarchived_wal{};
};

struct RestorePlan {
    Backup backup;
    std::vector<Backup> fallbacks; // the other backups that lead to the target, best first
    RestoreOverrides overrides;
    Lineage lineage;
    std::optional<WallTime> time; // the last commit time to include
    std::string restore_point;    // the target if there is no time

    std::uint64_t segment_bytes = 0;
    std::uint64_t first_segment = 0;
    std::uint64_t target_segment = 0; // an estimate for a time
    std::uint64_t last_segment = 0;   // of the lineage in the archive, or the one before `gap`
    std::string archive_path;
    SegmentFiles files;

    // The first missing WAL file after the backup, and one that only older backups need; empty if there is none.
    std::string gap, older_gap;

    // One line for each newer backup that cannot be used.
    std::vector<std::string> skipped;

    // Another timeline that may have been in use at that time, but that pg_hactl did not abandon; 0 if there is none.
    std::uint32_t rival_timeline = 0;

    // For "latest": a higher timeline of which the archive has only the history file; 0 if there is none.
    std::uint32_t empty_timeline = 0;

    // The last time in the WAL of an abandoned timeline, if the target is later.
    std::optional<WallTime> early_end;
};

// The time is later than the end of the archive.
class NotArchivedYet : public Failure {
public:
    using Failure::Failure;
};

class NoDiskSpace : public Failure {
public:
    using Failure::Failure;
};

// Both throw Failure, and change nothing.
RestorePlan choose_plan(const RestoreGoal &goal, const Catalog &catalog);
RestorePlan plan_restore(const Repository &repository, const RestoreGoal &goal);

// Prints what the user should know before the plan is run.
void print_warnings(const RestorePlan &plan);

// Throws NoDiskSpace unless the file system of `directory`, which may be missing, has space for the restored data.
void check_disk_space(const RestorePlan &plan, const std::string &directory, const std::string &hint,
                      std::uint64_t reclaimable_bytes = 0);

// The space that a restore leaves free for a member on the same file system.
std::uint64_t reserved_bytes(const RestorePlan &plan);

} // namespace pg_ha::cli
