// SPDX-License-Identifier: PostgreSQL
#include "server_data.hpp"

#include "kept_data.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "replacement.hpp"
#include "wal_files.hpp"

#include <filesystem>
#include <fstream>
#include <stdexcept>

namespace pg_ha {
inline namespace member_files {

namespace {

std::vector<std::string> entries_if_any(const std::string &directory) {
    return os::exists(directory) ? os::entries(directory) : std::vector<std::string>{};
}

// The path of an outer directory's link, relative to the data directory.
std::string link_name(const std::string &name) { return name == "pg_wal" ? name : "pg_tblspc/" + name; }

std::vector<std::string> server_entries_in_wal(const std::string &directory) {
    std::vector<std::string> names = os::entries(directory);
    std::erase_if(names, [](const std::string &name) { return !is_made_in_pg_wal(name) && name != "pg_ha.watermark"; });
    return names;
}

void move_entries_into(const std::string &from, const std::string &directory) {
    if (!os::exists(directory))
        os::make_directory(directory, 0700);
    if (os::exists(from))
        move_named_entries(os::entries(from), from, directory);
}

// No rename replaces a directory by a link, so the new link waits under another name.
void move_behind_link(const std::string &link, const std::string &directory) {
    move_entries_into(link, directory);
    os::make_link(directory, link + ".new");
    if (os::link_target(link).empty())
        os::remove_tree(link);
    os::move(link + ".new", link);
}

bool can_be_renamed(const std::string &directory) {
    return !keeps_data_inside(directory) && !os::is_on_overlay(os::existing_part_of(directory));
}

void copy_mode(const std::string &from, const std::string &to) {
    std::filesystem::permissions(to, std::filesystem::status(from).permissions());
}

} // namespace

OuterDirectories tablespaces_here(const std::string &data) {
    OuterDirectories outer;
    for (const std::string &links : {hidden_directory(data) + "/pg_tblspc/", data + "/pg_tblspc/"})
        for (const std::string &oid : entries_if_any(links))
            if (const std::string target = os::link_target(links + oid); !target.empty() && os::exists(target))
                outer[oid] = target;
    return outer;
}

OuterDirectories outer_directories(const std::string &data) {
    OuterDirectories outer = tablespaces_here(data);
    for (const std::string &link : {hidden_directory(data) + "/pg_wal", data + "/pg_wal"})
        if (!os::link_target(link).empty())
            outer["pg_wal"] = os::real_path(link);
    return outer;
}

unsigned major_version_of(const std::string &data) {
    unsigned major = 0;
    std::ifstream(data + "/PG_VERSION") >> major;
    return major;
}

// Release 1.2 has copied between disks under a name that ends with ".partial".
std::vector<std::string> directories_of_version(const std::string &tablespace, unsigned major) {
    std::vector<std::string> names = entries_if_any(tablespace);
    std::erase_if(names, [major](const std::string &name) {
        return !name.starts_with("PG_" + std::to_string(major) + "_") || name.ends_with(".partial");
    });
    return names;
}

void remove_directories_of_version(const std::string &tablespace, unsigned major) {
    for (const std::string &name : directories_of_version(tablespace, major))
        os::remove_tree(std::filesystem::path(tablespace) / name);
    if (os::exists(tablespace))
        os::sync_directory(tablespace);
}

// A restore of release 1.3 has also kept old data under the inner name, if it could not leave the directory.
std::string ServerData::part_of(const std::string &directory) const {
    const std::string inner = directory + "/pg_ha" + suffix;
    return is_copy || os::exists(inner) ? inner : kept_directory(directory, suffix);
}

std::string ServerData::path_of(const std::string &relative) const {
    for (const auto &[name, directory] : outer)
        if (relative.starts_with(link_name(name) + "/"))
            return part_of(directory) + relative.substr(link_name(name).size());
    return place + "/" + relative;
}

void ServerData::stage(BaseBackup &backup, const std::vector<Tablespace> &tablespaces) const {
    remove();
    backup.directory = place;
    if (outer.contains("pg_wal"))
        backup.wal_directory = part_of(outer.at("pg_wal"));
    for (const Tablespace &tablespace : tablespaces)
        backup.tablespaces[tablespace.location] = part_of(outer.at(tablespace.oid));
}

void ServerData::set_aside(const std::string &data) const {
    take_out(data, place);
    for (const auto &[name, directory] : outer) {
        const std::vector<std::string> entries =
            name == "pg_wal" ? server_entries_in_wal(directory) : directories_of_version(directory, major);
        if (entries.empty())
            continue;
        make_kept_directory(part_of(directory));
        move_named_entries(entries, directory, part_of(directory));
    }
}

void ServerData::link_to_parts() const {
    for (const auto &[name, directory] : outer) {
        make_kept_directory(part_of(directory));
        os::make_directory(place + "/pg_tblspc", 0700);
        os::make_link(part_of(directory), place + "/" + link_name(name));
    }
}

void ServerData::fill_outer_directories() const {
    for (const auto &[name, directory] : outer) {
        const bool has_part = !suffix.empty() && os::exists(part_of(directory));
        if (has_part)
            move_entries_into(part_of(directory), directory);
        const std::string link = place + "/" + link_name(name);
        os::remove_tree(link + ".partial"); // of release 1.3
        // The data need not have each tablespace of the member.
        const bool is_used = name == "pg_wal" || os::exists(link) || os::exists(link + ".new");
        std::error_code missing;
        const bool leads_there = std::filesystem::equivalent(link, directory, missing);
        if (is_used && !leads_there && (is_copy || os::link_target(link).empty()))
            move_behind_link(link, directory);
        if (has_part) {
            remove_kept_directory(part_of(directory));
            os::sync_directory(directory);
        }
    }
}

void ServerData::install(const std::string &data) const {
    // pg_wal arrives last.
    if (os::exists(data + "/pg_wal") && !os::exists(place + "/pg_wal"))
        return;
    fill_outer_directories();
    const std::string file = data + "/PG_VERSION";
    os::remove_tree(file + ".partial");
    if (major_version_of(data) != major) {
        const std::filesystem::perms mode = std::filesystem::status(file).permissions();
        os::write_file(file, std::to_string(major) + "\n");
        std::filesystem::permissions(file, mode);
    }
    put_in(place, data);
}

// Each link changes before its directory moves, so it tells install_all() where to look.
void ServerData::set_all_aside(const std::string &data) const {
    const std::string partial = place + ".partial";
    if (can_be_renamed(data) && !os::exists(partial)) {
        os::move(data, outer.empty() ? place : partial);
        os::make_directory(data, 0700);
    } else {
        make_kept_directory(partial);
        copy_mode(data, partial);
        take_everything_out(data, partial);
    }
    for (const auto &[name, directory] : outer) {
        const ServerData part = {part_of(directory)};
        os::make_link(part.place, partial + "/" + link_name(name));
        part.set_all_aside(directory);
    }
    if (os::exists(partial))
        os::move(partial, place);
}

void ServerData::install_all(const std::string &data) const {
    const std::string partial = place + ".partial";
    const auto has_control_file = [](const std::string &path) { return os::exists(path + "/global/pg_control"); };
    if (os::exists(place) ? os::exists(data) && !contents_of(data).empty()
                          : has_control_file(partial) && has_control_file(data))
        throw std::runtime_error("\"" + data + "\" has been filled again, so its former contents stay in \"" +
                                 (os::exists(place) ? place : partial) + "\"; move one of them away");
    if (os::exists(place))
        os::move(place, partial);
    if (!os::exists(partial))
        return;
    os::remove_tree(partial + "/pg_wal.partial"); // of an interrupted change of the link
    for (const auto &[name, directory] : outer)
        if (const std::string link = partial + "/" + link_name(name); os::link_target(link) == part_of(directory)) {
            ServerData{os::link_target(link)}.install_all(directory);
            os::make_link(directory, link);
        }
    if (can_be_renamed(data) && entries_if_any(data).empty())
        return os::move(partial, data);
    os::make_directory(data, 0700);
    copy_mode(partial, data);
    put_everything_in(partial, data);
    remove_kept_directory(partial);
}

void ServerData::remove() const {
    if (!suffix.empty())
        for (const auto &[name, directory] : outer)
            remove_kept_directory(part_of(directory));
    remove_kept_directory(place);
}

} // namespace member_files
} // namespace pg_ha
