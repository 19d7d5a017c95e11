// SPDX-License-Identifier: PostgreSQL
//
// Makes the restored copy the primary of a cluster with a new ID, on the leader's host. The members keep their keys
// and their replication password.
#pragma once

#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// All old members must be retired. It can be repeated.
void start_new_primary(const LocalServer &server);

} // namespace pg_ha::cli
