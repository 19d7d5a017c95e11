// SPDX-License-Identifier: PostgreSQL
//
// The part of pg_hactl backup setup that pg_hactl create runs on restored data. All functions throw Failure.
#pragma once

#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// Refuses unless this host knows a stanza that has the backups of this server's data.
void check_can_take_over(const LocalServer &server);

// Returns when the cluster has archived WAL to that stanza.
void take_over_backups(const LocalServer &server);

// "pg_hactl restore --all-hosts-lost" leaves this file in the state directory. A setup, or create, removes it.
inline constexpr const char *restored_site_mark = "/restored";

// Returns when the restored configuration is in effect, without its backups.
void finish_copy_of_site(const LocalServer &server);

} // namespace pg_ha::cli
