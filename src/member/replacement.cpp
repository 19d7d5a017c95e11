// SPDX-License-Identifier: PostgreSQL
#include "replacement.hpp"

#include "kept_data.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/room.hpp"

#include <filesystem>
#include <system_error>

namespace pg_ha {
inline namespace member_files {

namespace {

// An interrupted rejoin of a release up to 1.6 has left this file beside the copy of the control file.
constexpr const char *stand_in = "pg_ha.stand_in";

std::string path_in(const std::string &directory, const std::string &name) { return directory + "/" + name; }

void make_directory_like(const std::string &model, const std::string &path) {
    const auto mode = std::filesystem::status(model).permissions() & std::filesystem::perms::all;
    os::make_directory(path, static_cast<unsigned>(mode));
}

// Returns false if the entry has to be copied or merged. On an overlay, an interrupted move leaves two halves.
bool try_rename(const std::string &source, const std::string &target) {
    try {
        os::move_loosely(source, target);
        return true;
    } catch (const std::system_error &error) {
        if (error.code() == std::errc::cross_device_link ||
            (error.code() == std::errc::directory_not_empty && os::is_on_overlay(target)))
            return false;
        throw;
    }
}

// Flushes nothing, and leaves in `source` what it had to copy. Names are taken in order, so the oldest WAL leaves
// first, and recovery never finds WAL without its end.
void transfer(const std::string &source, const std::string &target) {
    os::leave_if_stopped();
    if (const std::string destination = os::link_target(source); !destination.empty())
        return os::make_link(destination, target);
    if (!std::filesystem::is_directory(source)) {
        std::filesystem::copy_file(source, target, std::filesystem::copy_options::overwrite_existing);
        return;
    }
    make_directory_like(source, target);
    for (const std::string &name : os::entries(source))
        if (!try_rename(path_in(source, name), path_in(target, name)))
            transfer(path_in(source, name), path_in(target, name));
}

// The caller flushes both directories.
void move_unflushed(const std::string &name, const std::string &from, const std::string &to) {
    const std::string source = path_in(from, name);
    const std::string target = path_in(to, name);
    if (!os::exists(source))
        return;
    if (const std::string link = os::link_target(source); !link.empty() && !link.starts_with('/')) {
        const auto way_back = std::filesystem::path(os::real_path(from)).lexically_relative(os::real_path(to));
        os::make_link((way_back / link).lexically_normal(), target);
    } else if (try_rename(source, target)) {
        return;
    } else {
        os::remove_tree(target + ".partial"); // of release 1.2
        transfer(source, target);
        if (std::filesystem::is_regular_file(std::filesystem::symlink_status(target)))
            os::sync_file(target);
        else if (os::link_target(target).empty())
            os::sync_trees({target});
        os::sync_directory(to);
    }
    os::remove_tree(source);
}

template <class Names> void move_entries(const Names &names, const std::string &from, const std::string &to) {
    for (const auto &name : names)
        move_unflushed(name, from, to);
    os::sync_directory(to);
    os::sync_directory(from);
}

// File by file, because not every file system can exchange two directories in one step.
void move_global_files(const std::string &from, const std::string &to) {
    std::vector<std::string> names = os::entries(from);
    std::erase(names, "pg_control");
    std::erase(names, stand_in);
    move_entries(names, from, to);
}

void take_out_global_files(const std::string &global, const std::string &place) {
    make_directory_like(global, place);
    if (!os::exists(place + "/pg_control"))
        os::copy_file(global + "/pg_control", place + "/pg_control");
    move_global_files(global, place);
}

void put_in_global_files(const std::string &place, const std::string &global) {
    move_global_files(place, global);
    move_entry("pg_control", place, global);
    os::remove_tree(path_in(global, stand_in));
}

void move_all_but_wal_and_version(const std::string &from, const std::string &to) {
    std::vector<std::string> names = contents_of(from);
    std::erase(names, "pg_wal");
    std::erase(names, "PG_VERSION");
    move_entries(names, from, to);
}

} // namespace

void move_entry(const std::string &name, const std::string &from, const std::string &to) {
    if (os::exists(path_in(from, name)))
        move_entries(std::array{name}, from, to);
}

void move_named_entries(const std::vector<std::string> &names, const std::string &from, const std::string &to) {
    move_entries(names, from, to);
}

void take_out(const std::string &data, const std::string &place) {
    make_directory_like(data, place);
    move_entry("pg_wal", data, place);
    move_entry("global", data, place);
    move_entries(data_subdirectories, data, place);
}

void put_in(const std::string &place, const std::string &data) {
    move_entries(data_subdirectories, place, data);
    move_entry("backup_label", place, data);
    if (os::exists(place + "/global") && os::exists(data + "/global"))
        put_in_global_files(place + "/global", data + "/global");
    else
        move_entry("global", place, data);
    move_entry("pg_wal", place, data);
}

std::vector<std::string> contents_of(const std::string &directory) {
    std::vector<std::string> names = os::entries(directory);
    std::erase(names, "lost+found");
    std::erase(names, kept_data_name);
    return names;
}

void take_everything_out(const std::string &directory, const std::string &place) {
    make_directory_like(directory, place);
    move_entry("pg_wal", directory, place);
    move_all_but_wal_and_version(directory, place);
    move_entry("PG_VERSION", directory, place);
}

void put_everything_in(const std::string &place, const std::string &directory) {
    move_all_but_wal_and_version(place, directory);
    move_entry("pg_wal", place, directory);
    move_entry("PG_VERSION", place, directory);
}

std::string hidden_directory(const std::string &data) { return data + "/pg_ha.rejoin"; }

void hide(const std::string &data) {
    const std::string hidden = hidden_directory(data);
    make_directory_like(data, hidden);
    move_entry("pg_wal", data, hidden);
    take_out_global_files(data + "/global", hidden + "/global");
    move_entries(data_subdirectories, data, hidden);
    for (const char *name : {"/PG_VERSION", "/postgresql.auto.conf"}) // recovery there needs ALTER SYSTEM's settings
        if (os::exists(data + name))
            os::copy_file(data + name, hidden + name);
}

void bring_back(const std::string &data) {
    const std::string hidden = hidden_directory(data);
    if (!os::exists(hidden))
        return;
    put_in(hidden, data);
    os::remove_tree(hidden); // with the settings that pg_rewind has copied from its source
    os::sync_directory(data);
}

std::string find_inner_mount_point(const std::string &data) {
    std::vector<std::string> names = {"pg_wal", "global"};
    names.insert(names.end(), data_subdirectories.begin(), data_subdirectories.end());
    for (const std::string &name : names)
        if (std::string path = path_in(data, name); os::link_target(path).empty() && os::is_mount_point(path))
            return path;
    return "";
}

} // namespace member_files
} // namespace pg_ha
