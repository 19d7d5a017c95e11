// SPDX-License-Identifier: PostgreSQL
//
// Finds the libraries without which PostgreSQL cannot replay a cluster's WAL. A restored copy loads no others.
#pragma once

#include "info.hpp"

namespace pg_ha::cli {

// Returns a value for shared_preload_libraries. It has the installed libraries that register a WAL resource manager,
// of those that the backup's annotation, its configuration files or this host's server preload. `host` may be null.
std::string resource_manager_libraries(const Backup &backup, const std::string &restored_directory,
                                       const LocalServer *host);

} // namespace pg_ha::cli
