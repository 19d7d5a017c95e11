// SPDX-License-Identifier: PostgreSQL
//
// The rolling restart, for other subcommands that change a setting.
#pragma once

#include "cli/cluster/switchover_options.hpp"
#include "client/conninfo.hpp"

namespace pg_ha::cli {

// As pg_hactl restart --rolling, but a sole server restarts in place. Throws Failure.
int restart_pending_servers(const Conninfo &conninfo, const SwitchoverOptions &switchover);

} // namespace pg_ha::cli
