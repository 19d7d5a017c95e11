// SPDX-License-Identifier: PostgreSQL
#include "data_swap.hpp"

#include "cli/host/member_settings.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/server_settings.hpp"
#include "client/failure.hpp"
#include "core/recovery_parameters.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/room.hpp"
#include "member/hiding.hpp"
#include "member/kept_data.hpp"
#include "member/library_guard.hpp"
#include "member/replacement.hpp"
#include "member/running.hpp"
#include "member/wal_files.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include <filesystem>
#include <thread>

namespace pg_ha::cli {

namespace {

constexpr const char *old_data_infix = ".before_restore_";
constexpr std::string_view restore_id_shape = "00000000T000000000";

constexpr std::chrono::seconds postmaster_exit_timeout{30};

// These describe the old data.
constexpr std::array files_of_old_data = {"backup_label",    "tablespace_map", "standby.signal",
                                          "recovery.signal", "pg_ha.echo",     "pg_ha.members"};

std::string path_in(const std::string &directory, const std::string &name) { return directory + "/" + name; }

// Another major version may use the same directory.
bool is_tablespace_version(const std::string &name) {
    return name.starts_with("PG_" + std::to_string(local_version() / 10000) + "_") && !name.ends_with(".partial");
}

bool is_wal_entry(const std::string &name) { return is_made_in_pg_wal(name) || name == "pg_ha.watermark"; }

// An earlier run may have chosen already. pg_rewind overwrites what is inside.
std::string outer_aside(const std::string &directory, const std::string &restore_id) {
    const std::string beside = os::real_path(directory) + old_data_infix + restore_id;
    const std::string inside = directory + "/pg_ha" + old_data_infix + restore_id;
    return os::exists(inside) || (!os::exists(beside) && keeps_data_inside(directory)) ? inside : beside;
}

void set_outer_directory_aside(const std::string &name, const std::string &directory, const std::string &old,
                               const std::string &restore_id) {
    const bool is_wal = name == "pg_wal";
    const std::string aside = outer_aside(directory, restore_id);
    os::make_directory(aside, 0700);
    for (const std::string &entry : os::entries(directory))
        if (is_wal ? is_wal_entry(entry) : is_tablespace_version(entry))
            move_entry(entry, directory, aside);
    const std::string links = is_wal ? old : old + "/pg_tblspc";
    os::make_directory(links, 0700);
    os::make_link(aside, path_in(links, name));
}

// A postmaster removes postmaster.pid a moment before it exits.
bool keeps_running(const std::string &data) {
    const auto deadline = std::chrono::steady_clock::now() + postmaster_exit_timeout;
    for (; member_runs(data); std::this_thread::sleep_for(std::chrono::milliseconds(10)))
        if (std::chrono::steady_clock::now() >= deadline)
            return true;
    return false;
}

// The member's own files may be elsewhere, and may name its data directory.
void configure_old_data(const LocalServer &server, const std::string &old) {
    Settings settings = {{"listen_addresses", ""}, {"allow_in_place_tablespaces", "on"}};
    for (const char *name : recovery_parameter_names)
        settings[name] = server.setting(name).value_or("");
    settings["unix_socket_directories"] = server.setting("unix_socket_directories").value_or("");
    os::write_file(old + "/standby.signal", "");
    os::remove_tree(old + "/" + library_guard_path);
    os::write_file(old + "/postgresql.conf", edit_settings("", settings));
    os::write_file(old + "/pg_hba.conf", "local all all peer\n");
    os::write_file(old + "/pg_ident.conf", "");
    os::write_file(old + "/PG_VERSION", os::read_whole_file(server.directory + "/PG_VERSION"));
}

bool is_restore_id(const std::string &text) {
    return std::ranges::equal(text, restore_id_shape, [](unsigned char character, unsigned char shape) {
        return shape == '0' ? std::isdigit(character) != 0 : character == shape;
    });
}

} // namespace

OuterDirectories outer_directories(const std::string &data) {
    OuterDirectories outer = find_clone_places(data, {});
    outer.merge(tablespaces_here(data));
    return outer;
}

std::string tablespace_directory(const std::string &data, const OuterDirectories &outer, const std::string &oid) {
    const auto found = outer.find(oid);
    return found != outer.end() ? found->second : os::real_path(data) + ".tablespaces/" + oid;
}

void check_can_swap(const std::string &data) {
    std::string mount_point = find_inner_mount_point(os::real_path(data));
    for (const auto &[oid, directory] : tablespaces_here(data))
        for (const std::string &name : os::entries(directory))
            if (is_tablespace_version(name) && os::is_mount_point(path_in(directory, name)))
                mount_point = path_in(directory, name);
    if (!mount_point.empty())
        throw Failure("\"" + mount_point + "\" is a mount point, so its old data cannot be set aside",
                      "Follow docs/manual-restore.md instead.");
}

void check_has_no_stale_tablespace(const std::string &data) {
    const std::string parent = parent_of(tablespace_directory(data, {}, "0"));
    if (!os::exists(parent))
        return;
    const OuterDirectories used = tablespaces_here(data);
    for (const std::string &oid : os::entries(parent))
        if (const std::string directory = path_in(parent, oid);
            !(used.contains(oid) && used.at(oid) == directory) && std::filesystem::is_directory(directory) &&
            std::ranges::any_of(os::entries(directory), is_tablespace_version))
            throw Failure("\"" + directory + "\" has a tablespace that the server does not use", "Move it away.");
}

std::uint64_t data_bytes(const std::string &data) {
    std::uint64_t bytes = os::tree_bytes(data + "/base") + os::tree_bytes(data + "/pg_tblspc");
    for (const auto &[oid, directory] : tablespaces_here(data))
        bytes += os::tree_bytes(directory);
    return bytes;
}

std::string new_restore_id() {
    const auto now = std::chrono::system_clock::now();
    const std::time_t seconds = std::chrono::system_clock::to_time_t(now);
    std::tm parts = {};
    ::gmtime_r(&seconds, &parts);
    std::string text(32, '\0');
    text.resize(std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%S", &parts));
    const auto fraction = std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch()).count() % 1000;
    return text + std::to_string(1000 + fraction).substr(1);
}

std::string old_data_directory(const std::string &data, const std::string &restore_id) {
    return kept_directory(data, old_data_infix + restore_id);
}

void set_old_data_aside(const LocalServer &server, const OuterDirectories &outer, const std::string &restore_id) {
    const std::string &data = server.directory;
    const std::string old = old_data_directory(data, restore_id);
    make_kept_directory(old);
    move_entry("pg_wal", data, old);
    if (keeps_running(data)) {
        move_entry("pg_wal", old, data);
        throw Failure("the server in \"" + data + "\" was started again", "Stop whatever starts it.");
    }
    take_out(data, old, ControlFile::leaves); // without it, a postmaster exits before it loads a library
    for (const char *name : rejoin_entries)
        move_entry(name, data, old);
    for (const char *name : files_of_old_data)
        move_entry(name, data, old);
    for (const auto &[name, directory] : outer)
        set_outer_directory_aside(name, directory, old, restore_id);
    configure_old_data(server, old);
}

void set_new_server_aside(const std::string &data) {
    if (!contents_of(data).empty())
        set_contents_aside(os::real_path(data), old_data_directory(data, new_restore_id()));
}

void check_is_vacant(const std::string &data, const std::string &copy) {
    if (os::exists(data + "/global") && os::exists(copy + "/global"))
        throw Failure(
            "\"" + data + "\" has been filled again since its data was set aside",
            "Stop that server, and move the directories \"global\", \"base\" and \"pg_*\" out of it. Or leave "
            "the member out with --without.");
}

// No rename replaces a directory by a link, so the new link waits under another name.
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
                move_entry(version, link, directory);
        os::make_link(directory, link + ".new");
        os::remove_tree(link);
        os::move(link + ".new", link);
    }
}

void install_data(const std::string &copy, const std::string &data, const OuterDirectories &outer) {
    if (os::exists(data + "/pg_wal"))
        return;
    if (os::exists(copy + "/pg_tblspc"))
        install_tablespaces(copy + "/pg_tblspc", data, outer);
    const std::string wal = copy + "/pg_wal";
    if (outer.contains("pg_wal") && os::link_target(wal).empty()) {
        if (os::exists(wal))
            put_everything_in(wal, outer.at("pg_wal"));
        os::remove_tree(wal);
        os::make_link(outer.at("pg_wal"), wal);
    }
    put_in(copy, data);
}

std::vector<std::string> old_data_directories(const std::string &data) {
    std::vector<std::string> found;
    for (const std::string &suffix : kept_suffixes(data, old_data_infix))
        if (const std::string path = kept_directory(data, suffix);
            is_restore_id(suffix.substr(std::strlen(old_data_infix))) && os::link_target(path).empty())
            found.push_back(path);
    return found;
}

// An interrupted set_old_data_aside() may have left a link to a directory that the member uses.
void remove_old_data(const std::string &old_directory) {
    const std::string suffix = old_directory.substr(old_directory.rfind(old_data_infix));
    OuterDirectories outer = tablespaces_here(old_directory);
    outer["pg_wal"] = os::link_target(old_directory + "/pg_wal");
    for (const auto &[name, directory] : outer)
        if (directory.ends_with(suffix))
            os::remove_tree(directory);
    remove_kept_directory(old_directory);
}

} // namespace pg_ha::cli
