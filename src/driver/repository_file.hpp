// SPDX-License-Identifier: PostgreSQL
//
// Where a member keeps pgBackRest's configuration: backup/ID.conf in the state directory. The file holds the
// repository's credentials, so it is in no backup and no WAL. It is the same on all members and never changes: another
// configuration gets another ID. The cluster-wide setting pg_ha.backup_repository names the one in use.
// A second repository has a file and a setting of its own, and is pgBackRest's repo1 in that file too.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace pg_ha {

inline constexpr const char *repository_setting = "pg_ha.backup_repository";
inline constexpr const char *second_repository_setting = "pg_ha.backup_second_repository";

// The members archive to the first repository. The primary copies that WAL to the second.
enum class Which : std::uint8_t { first, second };
inline constexpr std::array both_repositories = {Which::first, Which::second};

inline const char *setting_of(Which which) {
    return which == Which::first ? repository_setting : second_repository_setting;
}

// The server exports it, so that one archive_command fits all members.
inline constexpr const char *backup_directory_variable = "PG_HA_BACKUP_DIRECTORY";

// What "pg_hactl backup setup --off" sets. It succeeds, so that no WAL piles up while archive_mode stays on.
inline constexpr const char *archive_command_when_off = ": pg_ha backups are off";

inline constexpr std::size_t repository_file_bytes_max = 16384;

// An ID is STANZA-TIME-RANDOM. The time is in seconds since 1970.
inline constexpr std::size_t repository_time_digits = 10;
inline constexpr std::size_t repository_random_digits = 24;
inline constexpr std::size_t repository_suffix_size = repository_time_digits + repository_random_digits + 2;

// In the ID of a second repository, this takes the place of the first random digits. Release 1.3 accepts no "_"
// there. So after a downgrade it ignores the file, and does not take it for the newest one of the only repository.
inline constexpr std::string_view second_repository_mark = "2_";

// Such a name is safe in a path and in a shell command.
inline bool is_stanza_name(std::string_view name) {
    return !name.empty() && name.size() <= 63 && name.front() != '-' && std::ranges::all_of(name, [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
    });
}

inline std::string_view stanza_in(std::string_view id) { return id.substr(0, id.size() - repository_suffix_size); }

inline bool is_repository_id(std::string_view id) {
    return id.size() > repository_suffix_size && is_stanza_name(stanza_in(id)) &&
           id.find_first_not_of("0123456789abcdef-_", stanza_in(id).size()) == std::string_view::npos;
}

// The beginning of archive_command and restore_command. PostgreSQL runs both in the data directory.
inline std::string pgbackrest_for(const std::string &id) {
    const std::string directory = std::string("\"$") + backup_directory_variable;
    return "pgbackrest --config=" + directory + "/" + id + ".conf\" --lock-path=" + directory +
           "/lock\" --stanza=" + std::string(stanza_in(id)) + " --pg1-path=\"$(pwd -P)\"";
}

// Clusters have stored this text, and the server archives in parallel only while it is equal.
inline std::string archive_command_for(const std::string &id, const std::string &path = "%p") {
    return pgbackrest_for(id) + " archive-push \"" + path + "\"";
}

inline Which which_is(std::string_view id) {
    const bool has_mark =
        is_repository_id(id) && id.substr(id.size() - repository_random_digits).starts_with(second_repository_mark);
    return has_mark ? Which::second : Which::first;
}

// Adds --second to each command of "pg_hactl backup" in a hint.
inline std::string with_second_option(std::string hint) {
    constexpr std::string_view command = "\"pg_hactl backup ";
    for (std::size_t at = 0; (at = hint.find(command, at)) != std::string::npos;) {
        at = std::min(hint.find_first_of(" \"", at + command.size()), hint.size());
        hint.insert(at, " --second");
    }
    return hint;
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
