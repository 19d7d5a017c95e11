// SPDX-License-Identifier: PostgreSQL
//
// The part of pg_hactl backup setup that pg_hactl create --take-over runs. Both functions throw Failure.
#pragma once

#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// Refuses unless this host knows a stanza that has the backups of this server's data.
void check_can_take_over(const LocalServer &server);

// Returns when the cluster has archived WAL to that stanza.
void take_over_backups(const LocalServer &server);

} // namespace pg_ha::cli
