// SPDX-License-Identifier: PostgreSQL
//
// After the loss of all hosts, gives the new host the settings that the backup has recorded. It must never write a
// value that the server would not start with, and must name each value that it leaves out.
#pragma once

#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// `copy` is the restored data, which is about to become the data directory of `host`. Returns the warnings.
std::vector<std::string> return_lost_settings(const LocalServer &host, const std::string &copy);

} // namespace pg_ha::cli
