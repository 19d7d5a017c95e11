// SPDX-License-Identifier: PostgreSQL
//
// Plans and makes the copy of a cluster restore, and knows whether it needs WAL that only the members have.
//
// It must never call a copy complete that may lack a commit before the time.
#pragma once

#include "cli/backup/restore_plan.hpp"
#include "cli/backup/restore_summary.hpp"
#include "journal.hpp"

namespace pg_ha::cli {

// All methods throw Failure. They keep their results in `journal`, which the caller stores with the next stage.
class ClusterCopy {
public:
    ClusterCopy(const LocalServer &server, RestoreJournal &journal, RestoreOverrides overrides);

    // Where the cluster archives. The backup may come from another stanza.
    [[nodiscard]] const Repository &repository() const { return repository_; }

    // Also archives the primary's WAL up to now, unless the repository would refuse it.
    RestorePlan plan();

    void make(const RestorePlan &plan, bool reuses_copy = false);

    [[nodiscard]] RestoreSummary summary() const;

    // True if the copy is missing, or if the old cluster has reached its timeline since.
    [[nodiscard]] bool is_obsolete() const { return journal_.copy_timeline <= journal_.newest_timeline; }

    [[nodiscard]] bool needs_last_wal() const;

    // Makes the copy again if the archive has grown since.
    void add_last_wal();

private:
    [[nodiscard]] bool has_own_source() const { return source_.has_stanza_of(repository_); }
    RestorePlan plan_before_stop(RestoreGoal goal);
    RestorePlan plan_after_stop(RestoreGoal goal);
    RestorePlan plan_from_other_stanza(const RestoreGoal &goal);

    const LocalServer &server_;
    RestoreJournal &journal_;
    RestoreOverrides overrides_;
    Repository repository_;
    Repository source_;

    // Of the last plan.
    bool archive_is_current_ = false;
    bool is_after_archive_ = false;
};

} // namespace pg_ha::cli
