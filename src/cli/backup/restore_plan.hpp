// SPDX-License-Identifier: PostgreSQL
//
// Chooses the backup and the timeline for a restore, and refuses a target that the repository cannot reach.
#pragma once

#include "info.hpp"
#include "target_time.hpp"
#include "wal_archive.hpp"

#include "client/failure.hpp"

#include <functional>
#include <optional>
#include <string>

namespace pg_ha::cli {

// A restore point of the cluster whose WAL is in the archive.
struct RestorePoint {
    std::string name;
    std::uint32_t timeline = 0;
    std::uint64_t lsn = 0;
};

struct RestoreGoal {
    // Without a time, the target is `point`. With a time, `point` proves that the archive reaches the present.
    std::optional<TargetTime> time{};
    std::optional<RestorePoint> point{};

    std::uint32_t cluster_timeline = 0; // the current one; 0: unknown, so the one that was archived last
    std::uint32_t chosen_timeline = 0;  // by the user; 0: the one that the cluster was on at that time
};

// The time of "latest", in the year 9999. The primary's clock may have been ahead of this host's.
inline constexpr WallTime end_of_time = 253'370'764'800 * one_second;

struct RestorePlan {
    Backup backup;
    Lineage lineage;
    std::optional<WallTime> time; // the last commit time to include
    std::string restore_point;    // the target if there is no time

    std::uint64_t segment_bytes = 0;
    std::uint64_t first_segment = 0;
    std::uint64_t target_segment = 0; // an estimate for a time
    std::uint64_t last_segment = 0;   // of the lineage in the archive

    // A missing WAL file that only older backups need; empty if there is none.
    std::string older_gap;

    // Another timeline that may have been in use at that time, but that pg_hactl did not abandon; 0 if there is none.
    std::uint32_t rival_timeline = 0;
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

using LineageReader = std::function<Lineage(std::uint32_t timeline)>;

// Both throw Failure, and change nothing.
RestorePlan choose_plan(const RestoreGoal &goal, const RepositoryInfo &info, const WalArchive &archive,
                        const LineageReader &lineage_of);
RestorePlan plan_restore(const Repository &repository, const RestoreGoal &goal);

// Prints a warning if the plan has a rival timeline.
void warn_of_rival_timeline(const RestorePlan &plan);

// Throws NoDiskSpace unless the file system of `directory`, which may be missing, has space for the restored data.
void check_disk_space(const RestorePlan &plan, const std::string &directory, const std::string &hint,
                      std::uint64_t reclaimable_bytes = 0);

// The space that a restore leaves free for a member on the same file system.
std::uint64_t reserved_bytes(const RestorePlan &plan);

} // namespace pg_ha::cli
