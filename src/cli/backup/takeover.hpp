// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl backup setup does about the earlier content of a stanza. Without consent, it must neither share the
// stanza with another cluster nor lower its retention.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "setup_options.hpp"
#include "wal_archive.hpp"
#include "writer.hpp"

namespace pg_ha::cli {

// All methods throw Failure.
class Takeover {
public:
    // `current_id` names the repository that the cluster has used so far.
    Takeover(Cluster &cluster, const LocalServer &server, const Repository &repository, const std::string &current_id);

    // True if the last writer was another cluster.
    [[nodiscard]] bool needs_consent() const;

    // Gives a staged repository the retention that the stanza has had, unless the user has named one.
    void keep_retention(Repository &repository, const SetupChanges &changes) const;

    // Names the backups that expire with the next full backup.
    void print_expiry(const Repository &repository, Connection &member) const;

    // Makes this cluster the writer.
    void record(const Repository &repository) const;

private:
    std::string cluster_;
    Lineage lineage_;
    RepositoryInfo info_;
    std::optional<StanzaWriter> writer_;
    bool is_in_use_ = false; // by this cluster
};

} // namespace pg_ha::cli
