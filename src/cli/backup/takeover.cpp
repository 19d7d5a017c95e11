// SPDX-License-Identifier: PostgreSQL
#include "takeover.hpp"

#include "expiry.hpp"
#include "restore_point.hpp"
#include "stored_wal.hpp"

#include <algorithm>
#include <climits>
#include <iostream>

namespace pg_ha::cli {

Takeover::Takeover(Cluster &cluster, const LocalServer &server, const Repository &repository,
                   const std::string &current_id)
    : cluster_(cluster_id_of(server)), lineage_(local_lineage(server.directory, cluster_timeline(cluster))),
      info_(read_info(repository)), writer_(info_.has_stanza ? read_writer(repository, info_) : std::nullopt) {
    const std::optional<Repository> current = read_repository(repository.state_directory, current_id);
    const bool was_taken = writer_ && !writer_->cluster.empty() && writer_->cluster != cluster_;
    if (current && current->has_stanza_of(repository) && !was_taken)
        in_use_ = current;
    else
        require_same_history(repository, info_, lineage_);
}

// Without a record, the stanza is this cluster's if it has the cluster's timeline as its highest one. A copy of the
// cluster has a higher timeline than the archive.
bool Takeover::needs_consent() const {
    if (writer_)
        return writer_->cluster != cluster_;
    return !in_use_ && !info_.newest_wal.empty() &&
           std::stoul(info_.newest_wal.substr(0, 8), nullptr, 16) != lineage_.timeline;
}

// A cluster's settings do not show which of its repositories a stanza was, so an unrecorded span of time is unknown.
std::optional<std::int64_t> Takeover::keep_retention(Repository &repository, const SetupChanges &changes,
                                                     Connection &member) {
    const StanzaWriter writer = writer_.value_or(StanzaWriter{});
    const bool inherits = !in_use_ && !all_backups(info_).empty();
    Repository former = in_use_.value_or(repository);
    if (inherits) {
        std::erase_if(former.options,
                      [](const auto &option) { return option.first.starts_with("repo1-retention-full"); });
        if (writer.retention_seconds)
            former.options.insert(writer.retention.begin(), writer.retention.end());
        else
            former.options["repo1-retention-full"] = std::to_string(keep_all);
    }
    const auto is_count = [](const std::string &option) { return option.starts_with("repo1-retention-full="); };
    if (inherits && !changes.keep_full && std::ranges::none_of(changes.options, is_count))
        repository = install_repository(former, repository.state_directory);
    former_ = read_retention(former, member, writer.released_timeline);
    next_ = read_retention(repository, member, writer.released_timeline);
    if (!inherits || writer.retention_seconds.value_or(0) <= next_.seconds)
        return std::nullopt;
    former_.seconds = next_.seconds = std::min<std::int64_t>(writer.retention_seconds.value_or(0), INT_MAX);
    return next_.seconds;
}

bool Takeover::print_expiry(const Repository &repository) const {
    if (!next_.awaits_consent)
        std::cout << "retention: at least " << next_.full_backups << " full backups (--keep-full), and "
                  << interval_setting(next_.seconds) << " (" << retention_setting_of(repository.which()) << ")\n";
    if (all_backups(info_).empty())
        return false;
    Catalog catalog = read_catalog(repository, info_, BackupUse::keep);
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
    const Expiry expiry = choose_expiry(catalog, lineage_, next_), usual = choose_expiry(catalog, lineage_, former_);
    print_deletions(std::cout, "the next full backup deletes", expiry.expired);
    if (const std::string warning = retention_warning(expiry, next_); !warning.empty())
        std::cerr << "WARNING:  " << warning << "\n";
    return expiry.expired.size() > usual.expired.size() ||
           expiry.first_with_wal > std::max(usual.first_with_wal, all_backups(info_).front().label);
}

void Takeover::record(const Repository &repository) const {
    hand_over_stanza(repository, writer_ ? writer_->cluster : cluster_, cluster_);
    claim_stanza(repository, cluster_, next_.chosen_seconds());
}

} // namespace pg_ha::cli
