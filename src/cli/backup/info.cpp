// SPDX-License-Identifier: PostgreSQL
#include "info.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "pgbackrest.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// The codes of a stanza's status.
constexpr int stanza_ok = 0;
constexpr int stanza_missing = 1;
constexpr int stanza_without_backup = 2;
constexpr int stanza_without_data = 3;

std::string info_text(const Json &object, const char *pointer) {
    const Json value = object.value(Json::json_pointer(pointer), Json());
    return value.is_string() ? value.get<std::string>() : "";
}

Backup backup_from(const Json &entry) {
    Backup backup;
    backup.label = entry.at("label");
    backup.type = entry.at("type");
    backup.prior = info_text(entry, "/prior");
    backup.start = entry.at("timestamp").at("start");
    backup.stop = entry.at("timestamp").at("stop");
    backup.start_wal = info_text(entry, "/archive/start");
    backup.stop_wal = info_text(entry, "/archive/stop");
    backup.timeline = static_cast<std::uint32_t>(std::strtoul(backup.stop_wal.substr(0, 8).c_str(), nullptr, 16));
    backup.start_lsn = info_text(entry, "/lsn/start");
    backup.stop_lsn = info_text(entry, "/lsn/stop");
    backup.database_bytes = entry.at("info").at("size");
    backup.stored_bytes = entry.at("info").at("repository").at("delta");
    backup.has_page_errors = entry.value("error", Json()) == true;
    backup.libraries = info_text(entry, (std::string("/annotation/") + libraries_annotation).c_str());
    return backup;
}

RepositoryInfo info_from(const Json &stanza, int postgres_major) {
    RepositoryInfo info;
    const int code = stanza.at("status").at("code");
    if (code == stanza_missing || code == stanza_without_data)
        return info;
    if (code != stanza_ok && code != stanza_without_backup)
        throw Failure("could not read the backup repository: " +
                          pgbackrest_message(info_text(stanza, "/repo/0/status/message")),
                      "Check the storage and the credentials. An encrypted repository needs its cipher-pass.");
    Json current = stanza.at("db").back();
    for (const Json &system : stanza.at("db"))
        if (system.at("version") == std::to_string(postgres_major))
            current = system;
    info.has_stanza = true;
    std::map<int, int> majors; // by the system's ID
    for (const Json &system : stanza.at("db"))
        majors[system.at("id")] = static_cast<int>(number(system.at("version")));
    if (current != stanza.at("db").back())
        info.continuing_major = majors[stanza.at("db").back().at("id")];
    info.system_identifier = current.at("system-id");
    info.postgres_major = majors[current.at("id")];
    for (const Json &entry : stanza.at("backup")) {
        Backup backup = backup_from(entry);
        backup.postgres_major = majors[entry.at("database").at("id")];
        const bool is_current = entry.at("database").at("id") == current.at("id") && !backup.start_lsn.empty();
        (is_current ? info.backups : info.other_backups).push_back(backup);
    }
    for (const Json &archive : stanza.at("archive")) {
        if (archive.at("database").at("id") != current.at("id"))
            continue;
        info.archive_id = archive.at("id");
        info.oldest_wal = info_text(archive, "/min");
        info.newest_wal = info_text(archive, "/max");
    }
    return info;
}

} // namespace

// The error about an encrypted file quotes its bytes.
RepositoryInfo parse_info(const std::string &json, int postgres_major) {
    std::string ascii = json;
    std::ranges::replace_if(
        ascii, [](unsigned char c) { return c > '~' || (c < ' ' && c != '\n'); }, '?');
    try {
        const Json stanzas = Json::parse(ascii);
        return stanzas.is_array() && stanzas.empty() ? RepositoryInfo{} : info_from(stanzas.at(0), postgres_major);
    } catch (const Json::exception &error) {
        throw Failure(std::string("the output of pgbackrest info was not understood: ") + error.what());
    }
}

RepositoryInfo read_info(const Repository &repository, std::optional<int> postgres_major,
                         std::chrono::seconds timeout) {
    const std::string json =
        run_pgbackrest(repository, {.command = "info", .arguments = {"--output=json"}, .timeout = timeout});
    try {
        return parse_info(json, postgres_major.value_or(local_version() / 10000));
    } catch (const Failure &failure) {
        throw Failure(without_credentials(failure.what(), repository), failure.hint());
    }
}

RepositoryInfo read_stanza(const Repository &repository) {
    RepositoryInfo info = read_info(repository);
    if (!info.has_stanza)
        throw Failure(repository.location() + " has no stanza \"" + repository.stanza() + "\"",
                      "Check that the storage is mounted. If it is lost, run \"pg_hactl backup setup\" again.");
    return info;
}

RepositoryInfo read_named_stanza(const Repository &repository) {
    RepositoryInfo info = read_info(repository);
    if (info.has_stanza)
        return info;
    std::string names;
    for (const std::string &name : list_names(repository, "backup"))
        if (is_stanza_name(name) && name != repository.stanza())
            names += (names.empty() ? "" : ", ") + name;
    throw Failure(repository.location() + " has no stanza \"" + repository.stanza() + "\"",
                  names.empty() ? "It has no other stanza either. Check --repository, and that the storage is mounted."
                                : "Choose one of its stanzas with --stanza: " + names + ".");
}

std::string other_versions_hint(const RepositoryInfo &info) {
    for (auto backup = info.other_backups.rbegin(); backup != info.other_backups.rend(); ++backup)
        if (backup->postgres_major != info.postgres_major)
            return " The stanza has backups of PostgreSQL " + std::to_string(backup->postgres_major) + " up to " +
                   backup->label + ", which need the pg_hactl of that version.";
    return "";
}

} // namespace pg_ha::cli
