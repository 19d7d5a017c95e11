// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restore --cluster --all-hosts-lost: restores a backup as the server of a new host, for "pg_hactl create".
//
// It must never replace a member or a server with data. One rename installs the copy, so it needs no journal.
#pragma once

#include "cli/host/local_server.hpp"
#include "cluster_options.hpp"

namespace pg_ha::cli {

int restore_first_server(const ClusterRestoreOptions &options, const LocalServer &server); // throws Failure

} // namespace pg_ha::cli
