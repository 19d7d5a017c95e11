// SPDX-License-Identifier: PostgreSQL
//
// Decides which backups have expired. It reads no clock: the span of time ends with the cluster's newest backup.
// A further backup must never make a time within that span unrestorable. And no hold may keep a growing number of
// backups or WAL files without limit, because a full repository stops archiving.
#pragma once

#include "catalog.hpp"

namespace pg_ha::cli {

// pgBackRest's highest count. A stanza that pg_ha has taken over has it until the user sets a retention.
inline constexpr std::uint64_t keep_all = 9'999'999;

// A hold may keep so many full backups beyond the retention before that is a problem.
inline constexpr std::size_t overdue_full_backups_max = 2;

// No hold keeps WAL for longer than this beyond the retention.
inline constexpr WallTime hold_limit = one_second * 30 * 24 * 3600;

struct Retention {
    std::int64_t seconds = 0;
    std::uint64_t full_backups = keep_all;

    // As pgBackRest's repo1-retention-diff, which also counts the full backups.
    std::uint64_t differential_backups = keep_all;

    std::string tested_label{};   // the last backup that has passed a restore test
    bool is_test_failing = false; // a later test has failed

    // No way back is kept to a timeline below this one.
    std::uint32_t released_timeline = 0;

    bool awaits_consent = false; // the setup has chosen keep_all, and the user has not

    // For the stanza's record.
    [[nodiscard]] std::optional<std::int64_t> chosen_seconds() const {
        return awaits_consent ? std::nullopt : std::optional(seconds);
    }
};

struct Expiry {
    std::vector<Backup> expired; // oldest first

    // The backups that are kept beyond the retention, each with the reason.
    std::map<std::string, std::string> held{};

    // All WAL is kept from this full backup on, or from the first if it is empty. An older one keeps only its own WAL.
    std::string first_with_wal{};

    // How many full backups with all their WAL would expire without the holds.
    std::size_t overdue_full_backups = 0;
};

// `lineage` is that of the running cluster.
Expiry choose_expiry(const Catalog &catalog, const Lineage &lineage, const Retention &retention);

// The backup and those that are based on it, oldest first.
std::vector<Backup> with_dependents(const std::vector<Backup> &backups, const std::string &label);

// The backups of all database systems in the stanza, oldest first.
std::vector<Backup> all_backups(const RepositoryInfo &info);

} // namespace pg_ha::cli
