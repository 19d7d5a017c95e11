// SPDX-License-Identifier: PostgreSQL
//
// Deletes backups. pgBackRest gets each label, and never applies a retention of its own.
// All functions throw Failure.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "retention.hpp"

namespace pg_ha::cli {

inline const char *retention_setting_of(Which which) {
    return which == Which::first ? "pg_ha.backup_retention" : "pg_ha.backup_second_retention";
}

// As a value of that setting, such as "365d".
std::string interval_setting(std::int64_t seconds);

// From the repository's options, and from the settings and restore tests of the cluster.
Retention read_retention(const Repository &repository, Connection &member, std::uint32_t released_timeline);

// Prints one line for each backup, which begins with `verb`.
void print_deletions(std::ostream &out, const char *verb, const std::vector<Backup> &backups);

// Why the repository is growing far beyond its retention; empty if it is not.
std::string retention_warning(const Expiry &expiry, const Retention &retention);

// Also deletes the WAL before the oldest backup that is left from `first_with_wal` on, except that of older backups.
// It deletes no WAL at all if the segment `first_needed` would be among it, and then returns false.
bool delete_backups(const Repository &repository, const std::vector<Backup> &backups, const std::string &first_with_wal,
                    const std::optional<std::string> &first_needed);

// The labels of the backups that have failed or are still running.
std::vector<std::string> unfinished_backups(const Repository &repository, const RepositoryInfo &info);

// Works on a full disk.
void delete_unfinished_backups(const Repository &repository, const std::vector<std::string> &labels);

} // namespace pg_ha::cli
