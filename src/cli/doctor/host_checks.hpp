// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl doctor looks at on its own host, also while the server there is down.
#pragma once

#include "checkup.hpp"
#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

void check_host(const LocalServer &server, bool running, Report &report);

} // namespace pg_ha::cli
