// SPDX-License-Identifier: PostgreSQL
//
// Searches a container's volume for earlier data outside the data directory, where other images keep their database.
// Also detects a copy of a member's volume.
// Changes nothing. A directory that cannot be read must never count as empty.
#pragma once

#include "cli/host/local_server.hpp"
#include "client/failure.hpp"
#include "core/configuration.hpp"

#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

// Returns why a host whose data directory has no data is not new, with the user's choices. Nothing if it is new.
std::optional<Failure> earlier_data_in_volume(const std::string &data_directory);

// Returns a database in the volume that no container has used or set aside. Empty if there is none.
std::string foreign_database_in_volume(const std::string &data_directory);

// Waits while no member that the volume knows is among this container's hosts. A copy of the volume has the identity of
// the original, and would take its place at the original's next restart. So it also waits if no member answers.
void wait_while_members_are_elsewhere(const LocalServer &server, const std::string &own,
                                      const std::vector<Endpoint> &hosts);

} // namespace pg_ha::cli
