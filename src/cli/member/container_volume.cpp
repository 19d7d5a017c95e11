// SPDX-License-Identifier: PostgreSQL
#include "container_volume.hpp"

#include "cli/host/reach.hpp"
#include "client/wait.hpp"
#include "driver/state_file.hpp"
#include "member/running.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

#include <algorithm>
#include <fcntl.h>
#include <filesystem>
#include <set>
#include <sys/file.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// The levels below the volume's root that are searched, enough for "data/postgresql/15/main".
constexpr int volume_depth_max = 4;

struct VolumeContents {
    std::vector<std::string> databases;
    std::vector<std::string> unreadable;
};

// The image allows a volume at the parent of the data directory, and one level above.
std::string volume_of(const std::string &data) {
    const std::string parent = parent_of(data);
    const std::string above = parent_of(parent);
    return above != "/" && os::is_mount_point(above) ? above : parent;
}

// Containers may share a volume, each with its own data directory. One that runs reports its data itself.
bool is_used_by_container(const std::string &directory) {
    const Fd lock(::open((directory + ".lock").c_str(), O_RDONLY | O_CLOEXEC));
    return lock.get() >= 0 && (!try_lock(lock.get(), LOCK_SH, directory + ".lock") || member_runs(directory));
}

bool is_outside_search(const std::filesystem::directory_entry &entry, const std::string &data) {
    const std::string path = entry.path();
    const std::string name = entry.path().filename();
    if (std::error_code error; !entry.is_directory(error))
        return true;
    // These belong to the file system, and the user cannot remove them.
    if (name == "lost+found" || name == ".snapshot" || name == ".zfs")
        return true;
    // An interrupted initdb or restore has left these, and its repetition replaces them.
    if (path == data + ".new" || path == data + ".restore")
        return true;
    if (std::error_code error; std::filesystem::equivalent(path, data, error))
        return os::exists(data + "/PG_VERSION");
    return is_used_by_container(path);
}

VolumeContents search_volume(const std::string &data) {
    VolumeContents found;
    std::vector<std::pair<std::string, int>> pending = {{volume_of(data), 0}};
    while (!pending.empty()) {
        const auto [directory, depth] = pending.back();
        pending.pop_back();
        if (::access((directory + "/PG_VERSION").c_str(), F_OK) == 0) {
            found.databases.push_back(directory);
        } else if (depth < volume_depth_max) {
            std::error_code error;
            std::filesystem::directory_iterator entry(directory, error);
            for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error))
                if (!is_outside_search(*entry, data))
                    pending.emplace_back(entry->path(), depth + 1);
            if (error)
                found.unreadable.push_back(directory);
        }
    }
    return found;
}

// True for DATA, DATA.SUFFIX and all below them, where DATA is the data directory of a container.
bool is_of_container(const std::string &path) {
    for (std::size_t end = 0; end != std::string::npos;) {
        end = path.find_first_of("./", end + 1);
        if (::access((path.substr(0, end) + ".lock").c_str(), F_OK) == 0)
            return true;
    }
    return false;
}

// A host can have two names, such as db-0.db and db-0.db.default.svc.
bool have_common_host(const std::set<std::string> &these, const std::set<std::string> &those) {
    const auto overlap = [](const auto &a, const auto &b) { return std::ranges::find_first_of(a, b) != a.end(); };
    const auto resolved = [](const std::set<std::string> &hosts) {
        std::set<std::string> addresses;
        for (const std::string &host : hosts)
            std::ranges::copy(numeric_addresses(host), std::inserter(addresses, addresses.end()));
        return addresses;
    };
    return overlap(these, those) || overlap(resolved(these), resolved(those));
}

} // namespace

void wait_while_members_are_elsewhere(const LocalServer &server, const std::string &own,
                                      const std::vector<Endpoint> &hosts) {
    // An earlier start has written it, or an operator who changes all addresses at once.
    const auto has_own_address = [&] { return server.setting("pg_ha.advertise_address") == own; };
    if (has_own_address())
        return;
    const StateView view = read_state(server.state_directory());
    if (view.condition != StateCondition::valid || view.state.configuration.members.size() < 2)
        return;
    std::set<std::string> known;
    for (const Member &member : view.state.configuration.members)
        known.insert(member.peer.host);
    std::set<std::string> listed = {own};
    for (const Endpoint &host : hosts)
        listed.insert(host.host);
    repeat_until_done(std::chrono::seconds::zero(), [&] {
        if (!have_common_host(known, listed) && !has_own_address())
            throw Failure("this volume belongs to a cluster on other hosts, such as \"" + *known.begin() + "\"",
                          "To copy a cluster, restore its backups to empty volumes. If the cluster has moved, see "
                          "docs/containers.md, \"Copying or moving volumes\".");
    });
}

std::optional<Failure> earlier_data_in_volume(const std::string &data_directory) {
    const VolumeContents found = search_volume(data_directory);
    if (!found.databases.empty())
        return Failure("its volume has a database in \"" + found.databases.front() + "\"",
                       "To keep it, give this volume to the first host, and move the database to \"" + data_directory +
                           "\"; see docs/containers.md, \"Adopting a database\". To discard it, empty the volume.");
    if (!found.unreadable.empty())
        return Failure("its volume may have a database in \"" + found.unreadable.front() + "\", which is unreadable",
                       "Make user ID " + std::to_string(::geteuid()) + " the owner of that directory, or remove it.");
    const std::string state = data_directory + ".pg_ha";
    if (os::exists(state + "/secret") && !os::exists(data_directory + "/PG_VERSION"))
        return Failure("its volume has the state of a member in \"" + state + "\"",
                       "Start the other members, or bring the data directory back. If all their data is lost, empty "
                       "the volume.");
    return std::nullopt;
}

std::string foreign_database_in_volume(const std::string &data_directory) {
    for (const std::string &database : search_volume(data_directory).databases)
        if (!is_of_container(database))
            return database;
    return "";
}

} // namespace pg_ha::cli
