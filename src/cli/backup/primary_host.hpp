// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl backup now, check and expire need on the primary's host: the session, the repository, the lock that
// lets one of them run at a time, and the cluster's history.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "os/descriptor.hpp"
#include "retention.hpp"
#include "span.hpp"
#include "writer.hpp"

namespace pg_ha::cli {

// The repository, and what the primary had written before it was read.
struct ArchiveView {
    Lineage lineage;
    std::optional<std::uint64_t> first_unarchived;
    Catalog catalog;

    [[nodiscard]] RestorableSpan span() const { return restorable_span(catalog, lineage.timeline, first_unarchived); }
};

struct CopyScope {
    bool is_thorough = false;         // as in WalCopyTask
    bool includes_unarchived = false; // even if the archiver has not failed
};

// Waits until no other process of this host copies WAL.
Fd lock_copy(const Repository &second);

// All methods throw Failure.
class PrimaryHost {
public:
    // Refuses unless backups are set up and the server is the primary.
    explicit PrimaryHost(const std::string &data_directory, Which which = Which::first);

    // Waits for the lock. A scheduled run returns false instead.
    bool lock(bool is_scheduled);

    // Some versions of pgBackRest take one backup of a server at a time, so this waits for the other repository's. For
    // the first repository, it ends a backup that hangs. A scheduled run returns false instead of waiting long.
    bool wait_for_other_backup(bool is_scheduled);

    // Refuses if another cluster writes to the stanza. It records the current retention there. A second
    // repository also gets all WAL that it lacks.
    void claim();

    // Also refuses then, but writes nothing.
    Retention retention();

    // PostgreSQL archives a history file only once, so a stanza that is younger than the timeline lacks it.
    void archive_history();

    // Does nothing for the first repository. It records a gap as a failed check.
    void copy_wal(CopyScope scope);

    // The first repository keeps the WAL from this segment on for the second, whatever its retention is.
    std::optional<std::string> first_held_segment();

    ArchiveView read_archive_view();

    bool is_still_primary();
    bool archiving_fails();

    Cluster &cluster() { return cluster_; }
    Connection &local() { return local_; }
    [[nodiscard]] const Repository &repository() const { return repository_; }
    [[nodiscard]] const std::string &member() const { return member_; }

private:
    [[nodiscard]] bool is_second() const { return repository_.which() == Which::second; }
    Repository repository_for(Which which);
    void record_gap(const std::string &reason);
    std::uint64_t segment_bytes();
    std::uint64_t first_unarchived_segment(const Lineage &history);

    LocalServer server_;
    Cluster cluster_;
    Connection local_;
    Repository first_, repository_; // the same, unless this is for the second repository
    std::string member_;
    Fd lock_;
};

} // namespace pg_ha::cli
