// SPDX-License-Identifier: PostgreSQL
#include "takeover.hpp"

#include "expiry.hpp"
#include "restore_point.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

Takeover::Takeover(Cluster &cluster, const LocalServer &server, const Repository &repository,
                   const std::string &current_id)
    : cluster_(cluster_id_of(server)), lineage_(local_lineage(server.directory, cluster_timeline(cluster))),
      info_(read_info(repository)), writer_(info_.has_stanza ? read_writer(repository, info_) : std::nullopt) {
    const std::optional<Repository> current = read_repository(repository.state_directory, current_id);
    is_in_use_ = current && current->has_stanza_of(repository);
}

// Without a record, the stanza is this cluster's if it has the cluster's timeline as its highest one. A copy of the
// cluster has a higher timeline than the archive.
bool Takeover::needs_consent() const {
    if (writer_)
        return writer_->cluster != cluster_;
    return !is_in_use_ && !info_.newest_wal.empty() &&
           std::stoul(info_.newest_wal.substr(0, 8), nullptr, 16) != lineage_.timeline;
}

void Takeover::keep_retention(Repository &repository, const SetupChanges &changes) const {
    const auto is_count = [](const std::string &option) { return option.starts_with("repo1-retention-full="); };
    if (is_in_use_ || all_backups(info_).empty() || changes.keep_full || std::ranges::any_of(changes.options, is_count))
        return;
    std::erase_if(repository.options,
                  [](const auto &option) { return option.first.starts_with("repo1-retention-full"); });
    if (writer_ && !writer_->cluster.empty())
        repository.options.insert(writer_->retention.begin(), writer_->retention.end());
    else
        repository.options["repo1-retention-full"] = std::to_string(keep_all);
    install_repository(repository, repository.state_directory);
}

void Takeover::print_expiry(const Repository &repository, Connection &member) const {
    if (info_.backups.empty())
        return;
    Catalog catalog = read_catalog(repository, info_);
    // The next backup has the highest label, and needs no WAL but that of the last possible segment.
    Backup next;
    next.label = "next";
    next.type = "full";
    next.stop = current_instant() / one_second;
    next.timeline = lineage_.timeline;
    next.start_lsn = next.stop_lsn = "FFFFFFFF/1";
    catalog.info.backups.push_back(next);
    catalog.archive.timelines[next.timeline].segments[catalog.stop_segment(next)] = next.label;
    catalog.defect_of = [&next, stored = catalog.defect_of](const std::string &label) {
        return label == next.label ? "" : stored(label);
    };
    const Retention retention = read_retention(repository, member, writer_ ? writer_->released_timeline : 0);
    const Expiry expiry = choose_expiry(catalog, lineage_, retention);
    print_deletions(std::cout, "the next full backup deletes", expiry.expired);
    if (const std::string warning = retention_warning(expiry, retention); !warning.empty())
        std::cerr << "WARNING:  " << warning << "\n";
}

void Takeover::record(const Repository &repository) const {
    hand_over_stanza(repository, writer_ ? writer_->cluster : cluster_, cluster_);
}

} // namespace pg_ha::cli
