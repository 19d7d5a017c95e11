// SPDX-License-Identifier: PostgreSQL
//
// Searches a container's volume for earlier data outside the data directory, where other images keep their database.
// Changes nothing. A directory that cannot be read must never count as empty.
#pragma once

#include "client/failure.hpp"

#include <optional>
#include <string>

namespace pg_ha::cli {

// Returns why a host whose data directory has no data is not new, with the user's choices. Nothing if it is new.
std::optional<Failure> earlier_data_in_volume(const std::string &data_directory);

// Returns a database in the volume that no container has used or set aside. Empty if there is none.
std::string foreign_database_in_volume(const std::string &data_directory);

} // namespace pg_ha::cli
