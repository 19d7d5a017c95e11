// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl backup now and check need on the primary's host: the session, the repository, the lock that lets one
// of them run at a time, and the cluster's history.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "os/descriptor.hpp"
#include "wal_archive.hpp"

namespace pg_ha::cli {

// All methods throw Failure.
class PrimaryHost {
public:
    // Refuses unless backups are set up and the server is the primary.
    explicit PrimaryHost(const std::string &data_directory);

    // Waits for the lock. A scheduled run returns false instead.
    bool lock(bool is_scheduled);

    Lineage lineage();

    // PostgreSQL archives a history file only once, so a stanza that is younger than the timeline lacks it.
    void archive_missing_history();

    // The backups that can be restored up to the last WAL file that the server regards as archived, oldest first.
    std::vector<Backup> restorable_backups();

    bool is_still_primary();

    Cluster &cluster() { return cluster_; }
    Connection &local() { return local_; }
    [[nodiscard]] const Repository &repository() const { return repository_; }
    [[nodiscard]] const std::string &member() const { return member_; }

private:
    [[nodiscard]] std::string history_file(std::uint32_t timeline) const;
    std::uint64_t first_unarchived_segment(const Lineage &history);

    LocalServer server_;
    Cluster cluster_;
    Connection local_;
    Repository repository_;
    std::string member_;
    Fd lock_;
};

} // namespace pg_ha::cli
