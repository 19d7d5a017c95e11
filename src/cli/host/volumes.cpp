// SPDX-License-Identifier: PostgreSQL
#include "volumes.hpp"

#include "os/files.hpp"
#include "os/room.hpp"

#include <sys/vfs.h>

namespace pg_ha::cli {

namespace {

// The values of f_type, as listed in statfs(2).
constexpr long tmpfs_type = 0x01021994;
constexpr long overlay_type = 0x794c7630;

bool has_type(const std::string &directory, long type) {
    struct statfs system = {};
    return ::statfs(directory.c_str(), &system) == 0 && system.f_type == type;
}

} // namespace

bool is_in_memory(const std::string &directory) { return has_type(directory, tmpfs_type); }

bool is_on_overlay(const std::string &directory) { return has_type(directory, overlay_type); }

// The root file system of a host can be a permanent overlay, so this is only a warning.
std::string why_vote_may_go(const std::string &state_directory, const std::string &data_directory) {
    const std::string place = os::existing_part_of(state_directory);
    const bool in_memory = is_in_memory(place);
    if ((!in_memory && !is_on_overlay(place)) || os::on_one_disk(place, os::existing_part_of(data_directory)))
        return "";
    return "the state directory " + state_directory + " is not on the data volume, but " +
           (in_memory ? "in memory" : "on an overlay, such as the layer of a container") +
           ": if that storage is lost, this server loses its vote and the cluster's secret. "
           "Keep both on one volume, with the data in a subdirectory";
}

} // namespace pg_ha::cli
