// SPDX-License-Identifier: PostgreSQL
#include "retention.hpp"

#include "timeline_choice.hpp"

#include <algorithm>
#include <set>

namespace pg_ha::cli {

namespace {

// A second cluster counts as running for so long after its last archived commit.
constexpr WallTime second_writer_timeout = one_second * 7 * 24 * 3600;

// A label begins with that of its full backup, and labels sort by age.
std::string full_label_of(const std::string &label) { return label.substr(0, label.find('_')); }

// pgBackRest keeps the WAL from one full backup on. So each rule names the oldest backup that it needs, and all later
// full backups stay too. The empty label stands for all backups.
class RetentionRules {
public:
    RetentionRules(const Catalog &catalog, const Lineage &lineage, const Retention &retention)
        : catalog_(catalog), lineage_(lineage), retention_(retention) {
        WallTime previous = 0;
        for (const Backup &backup : catalog.info.backups)
            if (lineage.contains(backup))
                previous = std::exchange(now_, first_time(backup));
        // One backup with a clock that has jumped ahead must not expire the whole span.
        const WallTime span = retention.seconds * one_second;
        horizon_ = (span > 0 && now_ - previous > 2 * span ? previous : now_) - span;
        hold_horizon_ = std::min(horizon_, previous) - hold_limit;
    }

    // The full backup before which no hold keeps WAL.
    [[nodiscard]] std::string limit_of_holds() const {
        return full_label_of(std::min(base_for(lineage_, hold_horizon_), oldest_counted_full()));
    }

    Expiry decide(const std::string &limit) {
        needed_ = {base_for(lineage_, horizon_), oldest_counted_full()};
        visit_abandoned_timelines();
        const std::string oldest_needed = full_label_of(*needed_.begin());
        limit_holds(limit);
        hold_tested_backup();
        expiry_.first_with_wal = full_label_of(*needed_.begin());
        for (const Backup &backup : all_backups(catalog_.info)) {
            if (backup.label < expiry_.first_with_wal) {
                if (!is_held(backup))
                    expiry_.expired.push_back(backup);
            } else if (backup.label < oldest_needed && backup.type == "full") {
                expiry_.overdue_full_backups++;
            } else if (is_surplus_differential(backup)) {
                std::ranges::copy(with_dependents(catalog_.info.backups, backup.label),
                                  std::back_inserter(expiry_.expired));
            }
        }
        return expiry_;
    }

private:
    // Whether `backup` can be restored, and replayed to the end of `until`.
    [[nodiscard]] bool leads_to(const Lineage &lineage, const Backup &backup, const Backup &until) const {
        if (!lineage.contains(backup) || !lineage.contains(until) || backup.has_page_errors)
            return false;
        for (std::uint64_t segment = catalog_.start_segment(backup); segment <= catalog_.stop_segment(until); segment++)
            if (!catalog_.archive.has_segment(lineage.timeline_of(segment, catalog_.archive.segment_bytes), segment))
                return false;
        return catalog_.defect_of(backup.label).empty();
    }

    // The backup from which that time is restored.
    [[nodiscard]] std::string base_for(const Lineage &lineage, WallTime time) const {
        for (auto backup = catalog_.info.backups.rbegin(); backup != catalog_.info.backups.rend(); ++backup)
            if (first_time(*backup) <= time && leads_to(lineage, *backup, *backup))
                return backup->label;
        return "";
    }

    [[nodiscard]] std::string oldest_counted_full() const {
        std::uint64_t count = 0;
        if (retention_.full_backups <= catalog_.info.backups.size())
            for (auto backup = catalog_.info.backups.rbegin(); backup != catalog_.info.backups.rend(); ++backup)
                if (backup->type == "full" && leads_to(lineage_, *backup, *backup) &&
                    ++count == retention_.full_backups)
                    return backup->label;
        return "";
    }

    // Whether a held backup is this one, or is based on it.
    [[nodiscard]] bool is_held(const Backup &backup) const {
        return std::ranges::any_of(with_dependents(catalog_.info.backups, backup.label),
                                   [this](const Backup &dependent) { return expiry_.held.contains(dependent.label); });
    }

    // The backup of an abandoned timeline is of no use without its WAL. The last one with sound pages is.
    void limit_holds(const std::string &limit) {
        expiry_.held.erase(expiry_.held.begin(), expiry_.held.lower_bound(limit));
        for (const auto &[label, reason] : expiry_.held)
            needed_.insert(label);
        for (; *needed_.begin() < limit; needed_.erase(needed_.begin())) {
            if (!needed_.begin()->empty())
                expiry_.held[*needed_.begin()] = "later backups have pages with wrong checksums";
            needed_.insert(limit);
        }
    }

    // If later backups fail their test, only this one may lead to the present. So it keeps the later WAL for a while.
    void hold_tested_backup() {
        const std::vector<Backup> &backups = catalog_.info.backups;
        auto held = std::ranges::find(backups, retention_.tested_label, &Backup::label);
        const bool has_passed = held != backups.end() && leads_to(lineage_, *held, *held);
        if (!has_passed && (!retention_.is_test_failing || backups.empty()))
            return;
        held = has_passed ? held : backups.begin();
        expiry_.held.try_emplace(held->label,
                                 has_passed ? "it is the last one that has passed \"pg_hactl backup verify\""
                                            : "\"pg_hactl backup verify\" has failed, and no backup has passed it");
        const auto needed = std::ranges::find(backups, *needed_.begin(), &Backup::label);
        const auto is_overdue = [&](const Backup &backup) {
            return backup.type == "full" && backup.label >= full_label_of(held->label) &&
                   backup.label < full_label_of(needed->label);
        };
        if (retention_.is_test_failing && needed != backups.end() && leads_to(lineage_, *held, *needed) &&
            std::cmp_less_equal(std::ranges::count_if(backups, is_overdue), overdue_full_backups_max))
            needed_.insert(held->label);
    }

    // A timeline needs no backup of its own if a failover has continued all of its WAL.
    void visit_abandoned_timelines() {
        std::vector<TimelineFork> forks = lineage_.forks;
        const WalArchive &wal = catalog_.archive;
        for (auto entry = wal.timelines.rbegin(); entry != wal.timelines.rend(); ++entry) {
            const SegmentFiles &segments = entry->second.segments;
            const auto continues_it = [&](const TimelineFork &fork) {
                return fork.parent == entry->first && !fork.is_restore &&
                       segments.rbegin()->first < fork.lsn / wal.segment_bytes;
            };
            if (entry->first == lineage_.timeline || segments.empty() || std::ranges::any_of(forks, continues_it))
                continue;
            const Lineage branch = catalog_.lineage_of(entry->first);
            forks.insert(forks.end(), branch.forks.begin(), branch.forks.end());
            keep_for(branch);
        }
    }

    void keep_for(const Lineage &branch) {
        const auto oldest =
            std::ranges::find_if(catalog_.info.backups, [&](const Backup &backup) { return branch.contains(backup); });
        if (oldest == catalog_.info.backups.end())
            return;
        const std::string name = "timeline " + std::to_string(branch.timeline);
        const TimelineFork *fork = lineage_.fork_past(branch.timeline);
        const WallTime abandoned = fork != nullptr ? start_of_use(catalog_, lineage_, *fork).time : 0;
        if (abandoned > horizon_)
            needed_.insert(std::max(oldest->label, base_for(branch, horizon_)));
        if (fork != nullptr && fork->is_restore && branch.timeline >= retention_.released_timeline)
            expiry_.held[std::max(oldest->label, base_for(branch, end_of_time))] =
                "it is the way back to " + name + ", until \"pg_hactl restore cleanup\" or for 30 more days";
        if (last_abandoned_commit(catalog_, lineage_, branch.timeline) >
            std::max(abandoned, now_ - second_writer_timeout))
            expiry_.held[oldest->label] = "another cluster has recently archived " + name + " to this stanza";
    }

    // Its full backup and the WAL restore the same times.
    [[nodiscard]] bool is_surplus_differential(const Backup &backup) const {
        const std::vector<Backup> &backups = catalog_.info.backups;
        const auto is_later = [&](const Backup &other) { return other.label > backup.label && other.type != "incr"; };
        const auto full = std::ranges::find(backups, backup.prior, &Backup::label);
        if (backup.type != "diff" || full == backups.end() ||
            std::cmp_less(std::ranges::count_if(backups, is_later), retention_.differential_backups))
            return false;
        return std::ranges::all_of(with_dependents(backups, backup.label), [&](const Backup &lost) {
            return !expiry_.held.contains(lost.label) && leads_to(lineage_, *full, lost);
        });
    }

    const Catalog &catalog_;
    const Lineage &lineage_;
    const Retention &retention_;
    WallTime now_ = 0;
    WallTime horizon_ = 0;
    WallTime hold_horizon_ = 0;
    std::set<std::string> needed_;
    Expiry expiry_;
};

// One damaged page can be in all later backups. They must count toward the limit, or none would ever expire.
Expiry apply_rules(const Catalog &catalog, const Lineage &lineage, const Retention &retention) {
    Catalog as_if_sound = catalog;
    for (Backup &backup : as_if_sound.info.backups)
        backup.has_page_errors = false;
    const std::string limit = RetentionRules(as_if_sound, lineage, retention).limit_of_holds();
    return RetentionRules(catalog, lineage, retention).decide(limit);
}

// Whether the retention needs the oldest backup even if all backups are complete. It reads no manifest.
bool needs_oldest_backup(Catalog catalog, const Lineage &lineage, const Retention &retention) {
    catalog.defect_of = [](const std::string &) { return std::string(); };
    const Expiry expiry = apply_rules(catalog, lineage, retention);
    const auto is_older = [&expiry](const Backup &backup) { return backup.label < expiry.first_with_wal; };
    return expiry.overdue_full_backups == 0 && std::ranges::none_of(all_backups(catalog.info), is_older);
}

} // namespace

// Counting the complete full backups reads the manifest of each. Only a deletion needs that evidence.
Expiry choose_expiry(const Catalog &catalog, const Lineage &lineage, const Retention &retention) {
    Retention rules = retention;
    if (needs_oldest_backup(catalog, lineage, retention))
        rules.full_backups = keep_all;
    return apply_rules(catalog, lineage, rules);
}

std::vector<Backup> with_dependents(const std::vector<Backup> &backups, const std::string &label) {
    std::vector<Backup> found;
    for (const Backup &backup : backups)
        if (backup.label == label || std::ranges::count(found, backup.prior, &Backup::label) > 0)
            found.push_back(backup);
    return found;
}

std::vector<Backup> all_backups(const RepositoryInfo &info) {
    std::vector<Backup> backups = info.other_backups;
    backups.insert(backups.end(), info.backups.begin(), info.backups.end());
    std::ranges::sort(backups, {}, &Backup::label);
    return backups;
}

} // namespace pg_ha::cli
