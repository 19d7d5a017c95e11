// SPDX-License-Identifier: PostgreSQL
#include "debian_move.hpp"

#include "cli/host/account.hpp"
#include "cli/host/host_member.hpp"
#include "cli/host/server_control.hpp"
#include "cli/member/server_settings.hpp"
#include "client/failure.hpp"
#include "member/replacement.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

#include <filesystem>
#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

namespace fs = std::filesystem;

constexpr const char *debian_data = "/var/lib/postgresql/";
constexpr const char *debian_settings = "/etc/postgresql/";
constexpr const char *systemd_units = "/etc/systemd/system/";

std::string name_in(const std::string &cluster) { return cluster.substr(cluster.find('/') + 1); }
std::string config_file_of(const std::string &cluster) { return debian_settings + cluster + "/postgresql.conf"; }
std::string with_hyphen(std::string cluster) { return cluster.replace(cluster.find('/'), 1, "-"); }

bool is_fixed(const std::string &path) {
    return os::exists(path) && (!os::link_target(path).empty() || os::is_mount_point(path));
}

// "/15/main" must not match in "/15/main2" or "/15/main.archive".
void replace_name(std::string &text, const std::string &from, const std::string &to) {
    for (std::size_t at = 0; (at = text.find(from, at)) != std::string::npos; at++)
        if (const auto next = static_cast<unsigned char>(text[at + from.size()]);
            std::isalnum(next) == 0 && next != '_' && next != '-' && next != '.')
            text.replace(at, from.size(), to);
}

// The copy belongs to the server's user, and PostgreSQL accepts group access to a private key only if root owns it.
fs::perms mode_for_copy_of(const fs::path &source) {
    struct stat status = {};
    if (::stat(source.c_str(), &status) != 0)
        fail("stat file", source);
    const bool is_private = status.st_uid != ::geteuid() && (status.st_mode & S_IROTH) == 0;
    return static_cast<fs::perms>(is_private ? (status.st_mode & S_IRWXU) | S_IRUSR : status.st_mode & ACCESSPERMS);
}

// A link stays a link unless its file needs a change.
void copy_with_new_paths(const fs::path &source, const fs::path &target, const LocalServer &from,
                         const LocalServer &to) {
    const std::string text =
        source.extension() == ".conf" || !fs::is_symlink(source) ? os::read_whole_file(source) : "";
    const std::string changed = with_paths_of(text, from, to);
    if (fs::is_symlink(source) && changed == text)
        return os::make_link(with_paths_of(os::link_target(source), from, to), target);
    const std::string unfinished = target.string() + ".new";
    os::write_file(unfinished, changed);
    fs::permissions(unfinished, mode_for_copy_of(source));
    os::move(unfinished, target);
}

void make_directory_as(const fs::path &model, const fs::path &path) {
    if (os::exists(path))
        return;
    os::make_directory(path, 0700);
    fs::permissions(path, fs::status(model).permissions());
}

// postgresql.conf comes last, because Debian knows a cluster by that file.
void copy_settings(const LocalServer &from, const LocalServer &to) {
    const fs::path source = parent_of(from.config_file);
    const fs::path target = parent_of(to.config_file);
    make_directory_as(source.parent_path(), target.parent_path());
    make_directory_as(source, target);
    for (const fs::directory_entry &entry : fs::recursive_directory_iterator(source)) {
        const fs::path copy = target / entry.path().lexically_relative(source);
        if (entry.is_directory() && !entry.is_symlink())
            make_directory_as(entry.path(), copy);
        else if (entry.path() != from.config_file)
            copy_with_new_paths(entry.path(), copy, from, to);
    }
    copy_with_new_paths(from.config_file, to.config_file, from, to);
}

// The member's router keeps running, and so keeps its name.
void rename_units(const LocalServer &from, const LocalServer &to) {
    const AsRoot root;
    for (const auto &[before, after] :
         {std::pair{"", ".service.d"}, {"../system.control/", ".service.d"}, {"multi-user.target.wants/", ".service"}})
        if (const std::string place = std::string(systemd_units) + before; os::exists(place + from.unit() + after)) {
            fs::copy(place + from.unit() + after, place + to.unit() + after,
                     fs::copy_options::recursive | fs::copy_options::copy_symlinks | fs::copy_options::skip_existing);
            os::remove_tree(place + from.unit() + after);
        }
    const std::string routers = "pg_ha_router@*-" + name_in(from.debian) + ".service.d";
    for (const std::string &name : os::entries(systemd_units))
        if (name == to.unit() + ".service.d" || ::fnmatch(routers.c_str(), name.c_str(), 0) == 0)
            for (const std::string &file : os::entries(systemd_units + name))
                if (const fs::path path = fs::path(systemd_units) / name / file; path.extension() == ".conf")
                    copy_with_new_paths(path, path, from, to);
}

// With the data directory that its own files name.
LocalServer existing_cluster(LocalServer server) {
    server.directory = server.setting("data_directory").value_or(debian_data + server.debian);
    return server;
}

} // namespace

LocalServer find_renamed_server(const std::string &directory) {
    const char *chosen = std::getenv("PGCLUSTER");
    std::string cluster = chosen != nullptr ? chosen : "";
    if (!directory.empty())
        cluster = directory.starts_with(debian_data) && !os::exists(directory + "/postgresql.conf")
                      ? directory.substr(std::string_view(debian_data).size())
                      : "";
    else if (cluster.empty() && std::getenv("PGDATA") == nullptr)
        cluster = std::to_string(local_version() / 10000) + "/main";
    if (cluster.empty() || os::exists(config_file_of(cluster)) || !os::exists(debian_settings))
        return find_local_server(directory);
    std::vector<std::string> namesakes;
    for (const std::string &version : os::entries(debian_settings))
        if (const std::string other = version + "/" + name_in(cluster); os::exists(config_file_of(other)))
            namesakes.push_back(other);
    return namesakes.size() == 1 ? debian_server(namesakes.front()) : find_local_server(directory);
}

std::string versionless_path(const LocalServer &server) {
    const bool moves = !server.debian.empty() && server.directory == debian_data + server.debian &&
                       !is_fixed(server.directory) && !is_fixed(parent_of(server.directory)) &&
                       !is_fixed(server.directory + ".pg_ha") && ::access(debian_data, W_OK) == 0;
    return moves ? debian_data + name_in(server.debian) : server.directory;
}

LocalServer server_of_version(LocalServer server, unsigned major, const Installation &installation) {
    server.installation = installation;
    if (server.debian.empty())
        return server;
    const bool moves = versionless_path(server) != server.directory;
    server.debian = std::to_string(major) + "/" + name_in(server.debian);
    server.config_file = config_file_of(server.debian);
    if (moves)
        server.directory = debian_data + server.debian;
    return server;
}

std::string with_paths_of(std::string text, const LocalServer &from, const LocalServer &to) {
    replace_name(text, from.directory, to.directory);
    replace_name(text, from.directory + ".pg_ha", to.directory + ".pg_ha");
    replace_name(text, debian_settings + from.debian, debian_settings + to.debian);
    replace_name(text, "/" + with_hyphen(from.debian) + ".pid", "/" + with_hyphen(to.debian) + ".pid");
    replace_name(text, "'" + from.debian + "'", "'" + to.debian + "'");
    return text;
}

std::string advice_to_free_port(const LocalServer &former) {
    const std::string settings = parent_of(former.config_file);
    return former.debian.empty() ? "" : "  Before the join, move " + settings + " out of /etc, to free its port.\n";
}

bool check_can_rename(const LocalServer &from, const LocalServer &to) {
    if (from.debian.empty())
        return false;
    const std::string settings = parent_of(from.config_file);
    const char *hint = "The upgrade renames the cluster as the server's user.";
    for (const std::string &path : {settings, parent_of(settings), parent_of(parent_of(to.config_file))})
        check_can_write(path, hint);
    for (const fs::directory_entry &entry : fs::recursive_directory_iterator(settings))
        if (!entry.is_symlink() && ::access(entry.path().c_str(), entry.is_directory() ? W_OK : R_OK) != 0)
            throw Failure("could not move \"" + entry.path().string() + "\": permission denied", hint);
    if (const std::string text = os::read_for_edit(settings + "/" + cluster_conf_name);
        with_paths_of(text, from, to) != text)
        throw Failure("the cluster-wide configuration has a path with \"" + from.debian +
                          "\", which the upgrade renames",
                      R"(Find it with "pg_hactl config show", and set a path that has no version.)");
    if (const std::string file = systemd_units + from.unit() + ".service"; os::exists(file))
        throw Failure("the new version's unit would not use \"" + file + "\"",
                      R"(Move your changes into a drop-in with "systemctl edit", and remove that file.)");
    if (to.exists() && (holds_data(existing_cluster(to)) || find_host_member(existing_cluster(to))))
        throw Failure(to.name() + " exists, and holds data", "Rename it with pg_renamecluster, or drop it.");
    if (from.directory == to.directory)
        return to.exists();
    for (const std::string &path : {parent_of(from.directory), parent_of(to.directory)})
        check_can_write(path, hint);
    if (is_fixed(parent_of(to.directory)) || is_fixed(to.directory))
        throw Failure("\"" + to.directory + "\" is not on the file system of the old data",
                      "The two versions share their files. Remove that mount point or link.");
    for (const std::string &path : {to.directory, to.directory + ".pg_ha"})
        if (os::exists(path) && !(to.exists() && existing_cluster(to).directory == path))
            throw Failure("\"" + path + "\" exists", "Move it away.");
    return to.exists();
}

void drop_empty_cluster(const LocalServer &from, const LocalServer &to) {
    if (!check_can_rename(from, to))
        return;
    stop_server({existing_cluster(to), Purpose::step}, NoLock::no_cluster);
    remove_new_server(existing_cluster(to));
}

void rename_cluster(const LocalServer &from, const LocalServer &to) {
    if (from.debian.empty())
        return;
    if (from.exists()) {
        copy_settings(from, to);
        if (from.directory != to.directory) {
            make_directory_as(parent_of(from.directory), parent_of(to.directory));
            move_named_entries({name_in(from.debian), name_in(from.debian) + ".pg_ha"}, parent_of(from.directory),
                               parent_of(to.directory));
        }
        if (const std::string file = to.directory + "/postgresql.auto.conf"; os::exists(file))
            copy_with_new_paths(file, file, from, to);
        if (!from.unit().empty())
            rename_units(from, to);
        os::remove_tree(from.config_file);
        os::sync_directory(parent_of(from.config_file));
    }
    os::remove_tree(parent_of(from.config_file));
    if (!from.unit().empty() && systemctl({"daemon-reload"}).status != 0)
        throw Failure("systemd did not reload its units");
}

} // namespace pg_ha::cli
