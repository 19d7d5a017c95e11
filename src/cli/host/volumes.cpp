// SPDX-License-Identifier: PostgreSQL
#include "volumes.hpp"

#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

namespace pg_ha::cli {

// The root file system of a host can be a permanent overlay, so this is only a warning.
std::string why_vote_may_go(const std::string &state_directory, const std::string &data_directory) {
    const std::string place = os::existing_part_of(state_directory);
    const bool in_memory = os::is_in_memory(place);
    if ((!in_memory && !os::is_on_overlay(place)) || os::on_one_disk(place, os::existing_part_of(data_directory)))
        return "";
    return "the state directory " + state_directory + " is not on the data volume, but " +
           (in_memory ? "in memory" : "on an overlay, such as the layer of a container") +
           ": if that storage is lost, this server loses its vote and the cluster's secret. "
           "Keep both on one volume, with the data in a subdirectory";
}

} // namespace pg_ha::cli
