// SPDX-License-Identifier: PostgreSQL
//
// Where a member keeps pgBackRest's configuration: backup/ID.conf in the state directory. The file holds the
// repository's credentials, so it is in no backup and no WAL. It is the same on all members and never changes: another
// configuration gets another ID. The cluster-wide setting pg_ha.backup_repository names the one in use.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace pg_ha {

inline constexpr const char *repository_setting = "pg_ha.backup_repository";

// The server exports it, so that one archive_command fits all members.
inline constexpr const char *backup_directory_variable = "PG_HA_BACKUP_DIRECTORY";

// What "pg_hactl backup setup --off" sets. It succeeds, so that no WAL piles up while archive_mode stays on.
inline constexpr const char *archive_command_when_off = ": pg_ha backups are off";

inline constexpr std::size_t repository_file_bytes_max = 16384;

// An ID is STANZA-TIME-RANDOM. The time is in seconds since 1970.
inline constexpr std::size_t repository_time_digits = 10;
inline constexpr std::size_t repository_random_digits = 24;
inline constexpr std::size_t repository_suffix_size = repository_time_digits + repository_random_digits + 2;

// Such a name is safe in a path and in a shell command.
inline bool is_stanza_name(std::string_view name) {
    return !name.empty() && name.size() <= 63 && name.front() != '-' && std::ranges::all_of(name, [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
    });
}

inline std::string_view stanza_in(std::string_view id) { return id.substr(0, id.size() - repository_suffix_size); }

inline bool is_repository_id(std::string_view id) {
    return id.size() > repository_suffix_size && is_stanza_name(stanza_in(id)) &&
           id.find_first_not_of("0123456789abcdef-", stanza_in(id).size()) == std::string_view::npos;
}

inline std::string backup_directory(const std::string &state_directory) { return state_directory + "/backup"; }

inline std::string repository_path(const std::string &state_directory, const std::string &id) {
    return backup_directory(state_directory) + "/" + id + ".conf";
}

// The file while pg_hactl backup setup tests it.
inline std::string staged_repository_path(const std::string &state_directory, const std::string &id) {
    return backup_directory(state_directory) + "/" + id + ".staged";
}

} // namespace pg_ha
