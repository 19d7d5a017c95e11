// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl doctor reports about routers. A session that cannot move is a note and never a finding, because LISTEN
// and temporary tables are legitimate.
#pragma once

#include "checkup.hpp"

namespace pg_ha::cli {

void check_routers(const std::vector<ServerFacts> &servers, Report &report);

// Reads the file that pg_ha.router_key_file names on this host, if it is set.
void check_router_key(const ServerFacts &local, const std::string &data_directory, Report &report);

} // namespace pg_ha::cli
