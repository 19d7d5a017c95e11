// SPDX-License-Identifier: PostgreSQL
//
// global stays with a copy of the control file, because the server looks for that before it loads any library.  Its
// files are moved one by one: not every file system can let two directories change places in one step (NFS, older ZFS).
// The last release does that, and tells by the file pg_ha.stand_in that they have: so it can finish what was begun here.
#include "hiding.hpp"

#include "os/files.hpp"

#include <sys/stat.h>
#include <system_error>

namespace pg_ha::rejoin {

namespace {

constexpr const char *stand_in = "pg_ha.stand_in";

unsigned mode_of(const std::string &directory) {
    struct stat info;
    if (::stat(directory.c_str(), &info) != 0)
        throw std::system_error(errno, std::generic_category(), "could not stat \"" + directory + "\"");
    return info.st_mode & 0777;
}

// What a relative link leads to, seen from one directory deeper, or from there back.
std::string shifted(const std::string &target, bool deeper) {
    if (target.empty() || target.starts_with('/'))
        return target;
    return deeper ? "../" + target : target.substr(target.starts_with("../") ? 3 : 0);
}

void move_over(const std::string &name, const std::string &from, const std::string &to) {
    if (!os::exists(from + "/" + name))
        return;
    const std::string target = os::link_target(from + "/" + name), there = shifted(target, to.starts_with(from));
    if (there == target)
        return os::move(from + "/" + name, to + "/" + name);
    os::make_link(there, to + "/" + name);
    os::remove_tree(from + "/" + name);
    os::sync_directory(from);
}

// In any order, because pg_wal is away meanwhile; durable when all are over.
template <class Names> void move_all(const Names &names, const std::string &from, const std::string &to) {
    for (const auto &name : names)
        if (os::exists(from + "/" + name))
            os::move_loosely(from + "/" + name, to + "/" + name);
    os::sync_directory(to);
    os::sync_directory(from);
}

void move_global_files(const std::string &from, const std::string &to) {
    std::vector<std::string> names = os::entries(from);
    std::erase(names, "pg_control");
    std::erase(names, stand_in);
    move_all(names, from, to);
}

void hide_global(const std::string &global, const std::string &hidden, unsigned mode) {
    os::make_directory(hidden, mode);
    if (!os::exists(hidden + "/pg_control"))
        os::copy_file(global + "/pg_control", hidden + "/pg_control");
    move_global_files(global, hidden);
    os::write_file(global + "/" + stand_in, "pg_ha rewinds this server; the original is in pg_ha.rejoin\n");
}

void bring_back_global(const std::string &hidden, const std::string &global) {
    if (!os::exists(hidden))
        return;
    move_global_files(hidden, global);
    move_over("pg_control", hidden, global);
    os::remove_tree(global + "/" + stand_in);
}

} // namespace

std::string hidden_directory(const std::string &data_directory) { return data_directory + "/pg_ha.rejoin"; }

void hide(const std::string &data) {
    const std::string hidden = hidden_directory(data);
    os::make_directory(hidden, mode_of(data));
    move_over("pg_wal", data, hidden);
    hide_global(data + "/global", hidden + "/global", mode_of(data));
    move_all(data_subdirectories, data, hidden);
    for (const char *name : {"/PG_VERSION", "/postgresql.auto.conf"}) // recovery there needs the settings of ALTER SYSTEM
        if (os::exists(data + name))
            os::copy_file(data + name, hidden + name);
}

void bring_back(const std::string &data) {
    const std::string hidden = hidden_directory(data);
    if (!os::exists(hidden))
        return;
    move_all(data_subdirectories, hidden, data);
    move_over("backup_label", hidden, data); // where recovery has to begin after a rewind
    bring_back_global(hidden + "/global", data + "/global");
    move_over("pg_wal", hidden, data);
    os::remove_tree(hidden); // what pg_rewind has copied besides: settings of the source
    os::sync_directory(data);
}

} // namespace pg_ha::rejoin
