// SPDX-License-Identifier: PostgreSQL
#include "version_swap.hpp"

#include "kept_data.hpp"
#include "os/files.hpp"
#include "replacement.hpp"
#include "wal_files.hpp"

#include <filesystem>

namespace pg_ha {
inline namespace member_files {

namespace {

std::vector<std::string> server_entries_in_wal(const std::string &directory) {
    std::vector<std::string> names = contents_of(directory);
    std::erase_if(names,
                  [](const std::string &name) { return !is_made_in_pg_wal(name) && !name.starts_with("pg_ha."); });
    return names;
}

} // namespace

std::vector<std::string> directories_of_version(const std::string &tablespace, unsigned major) {
    std::vector<std::string> names = os::exists(tablespace) ? os::entries(tablespace) : std::vector<std::string>{};
    const std::string prefix = "PG_" + std::to_string(major) + "_";
    std::erase_if(names, [&prefix](const std::string &name) { return !name.starts_with(prefix); });
    return names;
}

std::string KeptVersion::beside(const std::string &directory) const {
    return kept_directory(directory, ".upgrade_" + std::to_string(major));
}

std::string KeptVersion::path_of(const std::string &relative) const {
    for (const auto &[name, directory] : outer)
        if (const std::string link = name == "pg_wal" ? name : "pg_tblspc/" + name; relative.starts_with(link + "/"))
            return beside(directory) + relative.substr(link.size());
    return place + "/" + relative;
}

void KeptVersion::adopt_wal_directory() const {
    const std::string wal = place + "/pg_wal";
    if (!outer.contains("pg_wal") || !os::link_target(wal).empty())
        return;
    make_kept_directory(beside(outer.at("pg_wal")));
    if (os::exists(wal))
        put_everything_in(wal, beside(outer.at("pg_wal")));
    os::remove_tree(wal);
    os::make_link(outer.at("pg_wal"), wal);
}

void KeptVersion::take_out_of(const std::string &data) const {
    take_out(data, place, ControlFile::leaves);
    for (const auto &[name, directory] : outer) {
        const std::vector<std::string> entries =
            name == "pg_wal" ? server_entries_in_wal(directory) : directories_of_version(directory, major);
        if (entries.empty())
            continue;
        make_kept_directory(beside(directory));
        move_named_entries(entries, directory, beside(directory));
    }
}

void KeptVersion::put_into(const std::string &data) const {
    for (const auto &[name, directory] : outer) {
        const std::string kept = beside(directory);
        if (!os::exists(kept))
            continue;
        if (!os::exists(directory))
            os::make_directory(directory, 0700);
        move_named_entries(os::entries(kept), kept, directory);
        remove_kept_directory(kept);
    }
    const std::string version_file = data + "/PG_VERSION";
    const std::filesystem::perms mode = std::filesystem::status(version_file).permissions();
    os::write_file(version_file, std::to_string(major) + "\n");
    std::filesystem::permissions(version_file, mode);
    put_in(place, data);
}

void KeptVersion::remove() const {
    for (const auto &[name, directory] : outer)
        remove_kept_directory(beside(directory));
    os::remove_tree(place);
}

void KeptVersion::remove_from_tablespaces() const {
    for (const auto &[name, directory] : outer) {
        for (const std::string &version : directories_of_version(directory, major)) {
            os::remove_tree(std::filesystem::path(directory) / version);
            os::sync_directory(directory);
        }
    }
}

} // namespace member_files
} // namespace pg_ha
