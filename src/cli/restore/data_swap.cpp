// SPDX-License-Identifier: PostgreSQL
#include "data_swap.hpp"

#include "cli/host/member_settings.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/server_settings.hpp"
#include "client/failure.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/room.hpp"
#include "rejoin/hiding.hpp"
#include "rejoin/running.hpp"
#include "rejoin/wal_files.hpp"

#include <array>
#include <algorithm>
#include <filesystem>
#include <thread>

namespace pg_ha::cli {

namespace {

constexpr const char *old_data_infix = ".before_restore_";

constexpr std::chrono::seconds postmaster_exit_timeout{30};

// These describe the old data, or belong to an unfinished rejoin.
constexpr std::array files_of_old_data = {"tablespace_map", "standby.signal", "recovery.signal", "pg_ha.echo",
                                          "pg_ha.members",  "pg_ha.rejoin",   "pg_ha.clone",     "pg_ha.old",
                                          "pg_ha.changes",  "pg_ha.manifest", "pg_ha.places"};

// All but pg_wal. Without global, a postmaster exits before it loads a library.
std::vector<std::string> postgres_entries() {
    std::vector<std::string> names = {"global", "backup_label"};
    names.insert(names.end(), rejoin::data_subdirectories.begin(), rejoin::data_subdirectories.end());
    return names;
}

std::string path_in(const std::string &directory, const std::string &name) { return directory + "/" + name; }

void move_if_present(const std::string &name, const std::string &from, const std::string &to) {
    if (os::exists(path_in(from, name)))
        os::move(path_in(from, name), path_in(to, name));
}

// Another major version may use the same directory.
bool is_tablespace_version(const std::string &name) {
    return name.starts_with("PG_" + std::to_string(local_version() / 10000) + "_") && !name.ends_with(".partial");
}

bool is_wal_entry(const std::string &name) { return rejoin::is_made_in_pg_wal(name) || name == "pg_ha.watermark"; }

void run_file_tool(std::vector<std::string> command) {
    command.insert(command.begin(), "/usr/bin/env");
    if (const os::Ran ran = os::run(command, os::Echo::off); ran.status != 0)
        throw Failure(command[1] + " has failed: " + os::last_lines(ran.output));
}

// The name appears in `to` only when its content is complete.
void move_across_disks(const std::string &name, const std::string &from, const std::string &to) {
    const std::string source = path_in(from, name);
    const std::string target = path_in(to, name);
    try {
        if (!os::exists(target))
            os::move(source, target);
    } catch (const std::system_error &error) {
        if (error.code() != std::errc::cross_device_link)
            throw;
        const std::string partial = target + ".partial";
        os::remove_tree(partial);
        run_file_tool({"cp", "-a", "-T", source, partial});
        sync_file_system(partial);
        os::move(partial, target);
    }
    os::remove_tree(source);
}

void set_outer_directory_aside(const std::string &name, const std::string &directory, const std::string &old,
                               const std::string &restore_id) {
    const bool is_wal = name == "pg_wal";
    const std::string aside = directory + "/pg_ha" + old_data_infix + restore_id;
    os::make_directory(aside, 0700);
    for (const std::string &entry : os::entries(directory))
        if (is_wal ? is_wal_entry(entry) : is_tablespace_version(entry))
            move_if_present(entry, directory, aside);
    const std::string links = is_wal ? old : old + "/pg_tblspc";
    os::make_directory(links, 0700);
    os::make_link(aside, path_in(links, name));
}

// A postmaster removes postmaster.pid a moment before it exits.
bool keeps_running(const std::string &data) {
    const auto deadline = std::chrono::steady_clock::now() + postmaster_exit_timeout;
    for (; rejoin::member_runs(data); std::this_thread::sleep_for(std::chrono::milliseconds(10)))
        if (std::chrono::steady_clock::now() >= deadline)
            return true;
    return false;
}

void copy_configuration(const std::string &data, const std::string &old) {
    for (const std::string &name : os::entries(data))
        if (name == "PG_VERSION" || (name.ends_with(".conf") && std::filesystem::is_regular_file(path_in(data, name))))
            os::write_file(path_in(old, name), os::read_text(path_in(data, name)));
    os::write_file(old + "/standby.signal", "");
    const Settings isolated = {{"shared_preload_libraries", ""}, {"archive_mode", "off"},  {"primary_conninfo", ""},
                               {"restore_command", ""},          {"listen_addresses", ""}, {"ssl", "off"}};
    const std::string file = old + "/postgresql.auto.conf";
    os::write_file(file, edit_settings(os::read_for_edit(file), isolated));
}

// A tablespace that the replay has created is a directory in pg_tblspc, which a standby refuses. No rename replaces a
// directory by a link, so the new link waits under another name.
void install_tablespaces(const std::string &links, const std::string &data, const OuterDirectories &outer) {
    for (const std::string &name : os::entries(links)) {
        const std::string oid = name.substr(0, name.find('.'));
        const std::string link = path_in(links, oid);
        const std::string directory = tablespace_directory(data, outer, oid);
        if (os::link_target(link) == directory)
            continue;
        os::make_directory(parent_of(directory), 0700);
        os::make_directory(directory, 0700);
        if (os::exists(link))
            for (const std::string &version : os::entries(link))
                move_across_disks(version, link, directory);
        os::make_link(directory, link + ".new");
        os::remove_tree(link);
        os::move(link + ".new", link);
    }
}

} // namespace

OuterDirectories outer_directories(const std::string &data) {
    OuterDirectories outer = rejoin::find_clone_places(data, {});
    outer.merge(rejoin::tablespaces_here(data));
    return outer;
}

std::string tablespace_directory(const std::string &data, const OuterDirectories &outer, const std::string &oid) {
    const auto found = outer.find(oid);
    return found != outer.end() ? found->second : os::real_path(data) + ".tablespaces/" + oid;
}

void check_can_swap(const std::string &data) {
    const std::string real = os::real_path(data);
    const std::string manually = "Follow docs/manual-restore.md instead.";
    if (!os::on_one_disk(real, parent_of(real)))
        throw Failure("\"" + real + "\" is a mount point, so the old data cannot be kept beside it", manually);
    if (const std::string wal = real + "/pg_wal";
        os::exists(wal) && os::link_target(wal).empty() && !os::on_one_disk(wal, real))
        throw Failure("\"" + wal + "\" is a mount point, so it cannot be renamed", manually);
    check_can_write(parent_of(real), "The old data is kept there. Make that user the owner of the directory.");
}

std::uint64_t data_bytes(const std::string &data) {
    std::uint64_t bytes = os::tree_bytes(data + "/base");
    for (const auto &[oid, directory] : rejoin::tablespaces_here(data))
        bytes += os::tree_bytes(directory);
    return bytes;
}

void sync_file_system(const std::string &path) { run_file_tool({"sync", "-f", path}); }

std::string old_data_directory(const std::string &data, const std::string &restore_id) {
    return os::real_path(data) + old_data_infix + restore_id;
}

void set_old_data_aside(const std::string &data, const OuterDirectories &outer, const std::string &restore_id) {
    const std::string old = old_data_directory(data, restore_id);
    os::make_directory(old, 0700);
    move_if_present("pg_wal", data, old);
    if (keeps_running(data)) {
        move_if_present("pg_wal", old, data);
        throw Failure("the server in \"" + data + "\" was started again", "Stop whatever starts it.");
    }
    for (const std::string &name : postgres_entries())
        move_if_present(name, data, old);
    for (const char *name : files_of_old_data)
        move_if_present(name, data, old);
    for (const auto &[name, directory] : outer)
        set_outer_directory_aside(name, directory, old, restore_id);
    copy_configuration(data, old);
}

void install_data(const std::string &copy, const std::string &data, const OuterDirectories &outer) {
    if (os::exists(data + "/pg_wal"))
        return;
    if (os::exists(copy + "/pg_tblspc"))
        install_tablespaces(copy + "/pg_tblspc", data, outer);
    std::vector<std::string> names = postgres_entries();
    std::ranges::reverse(names);
    for (const std::string &name : names)
        move_if_present(name, copy, data);
    if (!outer.contains("pg_wal"))
        return os::move(copy + "/pg_wal", data + "/pg_wal");
    for (const std::string &name : os::entries(copy + "/pg_wal"))
        move_across_disks(name, copy + "/pg_wal", outer.at("pg_wal"));
    os::make_link(outer.at("pg_wal"), data + "/pg_wal");
}

std::vector<std::string> old_data_directories(const std::string &data) {
    const std::string real = os::real_path(data);
    std::vector<std::string> found;
    for (const std::string &name : os::entries(parent_of(real)))
        if (const std::string path = path_in(parent_of(real), name); path.starts_with(real + old_data_infix))
            found.push_back(path);
    return found;
}

// An interrupted set_old_data_aside() may have left a link to a directory that the member uses.
void remove_old_data(const std::string &old_directory) {
    const std::string own_name = "/pg_ha" + old_directory.substr(old_directory.rfind(old_data_infix));
    OuterDirectories outer = rejoin::tablespaces_here(old_directory);
    outer["pg_wal"] = os::link_target(old_directory + "/pg_wal");
    for (const auto &[name, directory] : outer)
        if (directory.ends_with(own_name))
            os::remove_tree(directory);
    os::remove_tree(old_directory);
}

} // namespace pg_ha::cli
