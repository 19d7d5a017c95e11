// SPDX-License-Identifier: PostgreSQL
#include "data_swap.hpp"

#include "cli/host/member_settings.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/server_settings.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "core/recovery_parameters.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/room.hpp"
#include "member/kept_data.hpp"
#include "member/library_guard.hpp"
#include "member/replacement.hpp"
#include "member/running.hpp"

#include <absl/time/time.h>
#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include <filesystem>
#include <future>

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
std::vector<std::string> own_versions_in(const std::string &tablespace) {
    return directories_of_version(tablespace, static_cast<unsigned>(local_version() / 10000));
}

// The member's own files may be elsewhere, and may name its data directory.
void configure_old_data(const LocalServer &server, const std::string &old) {
    Settings settings = {{"listen_addresses", ""}, {"allow_in_place_tablespaces", "on"}};
    std::map<std::string, std::future<std::optional<std::string>>> values; // each one starts PostgreSQL
    for (const char *name : recovery_parameter_names)
        values[name] = std::async(std::launch::async, &LocalServer::setting, &server, name);
    for (const char *name : {"unix_socket_directories", "min_wal_size", "max_wal_size"})
        values[name] = std::async(std::launch::async, &LocalServer::setting, &server, name);
    for (auto &[name, value] : values)
        settings[name] = value.get().value_or("");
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

std::string tablespace_directory(const std::string &data, const OuterDirectories &outer, const std::string &oid) {
    const auto found = outer.find(oid);
    return found != outer.end() ? found->second : os::real_path(data) + ".tablespaces/" + oid;
}

void check_can_swap(const std::string &data) {
    std::string mount_point = find_inner_mount_point(os::real_path(data));
    for (const auto &[oid, directory] : tablespaces_here(data))
        for (const std::string &name : own_versions_in(directory))
            if (os::is_mount_point(path_in(directory, name)))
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
        if (const std::string directory = path_in(parent, oid); !(used.contains(oid) && used.at(oid) == directory) &&
                                                                std::filesystem::is_directory(directory) &&
                                                                !own_versions_in(directory).empty())
            throw Failure("\"" + directory + "\" has a tablespace that the server does not use", "Move it away.");
}

std::uint64_t data_bytes(const std::string &data) {
    std::uint64_t bytes = os::tree_bytes(data + "/base") + os::tree_bytes(data + "/pg_tblspc");
    for (const auto &[oid, directory] : tablespaces_here(data))
        bytes += os::tree_bytes(directory);
    return bytes;
}

std::string new_restore_id() {
    return absl::FormatTime("%Y%m%dT%H%M%S%E3f", absl::FromChrono(std::chrono::system_clock::now()),
                            absl::UTCTimeZone());
}

std::string old_data_directory(const std::string &data, const std::string &restore_id) {
    return kept_directory(data, old_data_infix + restore_id);
}

ServerData old_data(const std::string &data, const OuterDirectories &outer, const std::string &restore_id) {
    return {old_data_directory(data, restore_id), old_data_infix + restore_id, major_version_of(data), outer};
}

void set_old_data_aside(const LocalServer &server, const ServerData &old) {
    const std::string &data = server.directory;
    make_kept_directory(old.place);
    move_entry("pg_wal", data, old.place);
    // A postmaster removes postmaster.pid a moment before it exits.
    if (!poll_until(postmaster_exit_timeout, [&data] { return !member_runs(data); })) {
        move_entry("pg_wal", old.place, data);
        throw Failure("the server in \"" + data + "\" was started again", "Stop whatever starts it.");
    }
    old.set_aside(data); // without the control file, a postmaster exits before it loads a library
    for (const char *name : rejoin_entries)
        move_entry(name, data, old.place);
    for (const char *name : files_of_old_data)
        move_entry(name, data, old.place);
    old.link_to_parts();
    configure_old_data(server, old.place);
}

void set_new_server_aside(const std::string &data) {
    if (!contents_of(data).empty())
        old_data(data, {}, new_restore_id()).set_all_aside(os::real_path(data));
}

void check_is_vacant(const std::string &data, const std::string &copy) {
    if (os::exists(data + "/global") && os::exists(copy + "/global"))
        throw Failure(
            "\"" + data + "\" has been filled again since its data was set aside",
            "Stop that server, and move the directories \"global\", \"base\" and \"pg_*\" out of it. Or leave "
            "the member out with --without.");
}

// After an interruption, a link may have the name OID.new.
ServerData finished_copy(const std::string &place, const std::string &data, OuterDirectories outer) {
    if (const std::string links = place + "/pg_tblspc"; os::exists(links))
        for (const std::string &name : os::entries(links))
            if (const std::string oid = name.substr(0, name.find('.')); !outer.contains(oid)) {
                outer[oid] = tablespace_directory(data, {}, oid);
                os::make_directory(parent_of(outer[oid]), 0700);
                os::make_directory(outer[oid], 0700);
            }
    return {.place = place, .major = major_version_of(data), .outer = outer, .is_copy = true};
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
            remove_kept_directory(directory);
    remove_kept_directory(old_directory);
}

} // namespace pg_ha::cli
