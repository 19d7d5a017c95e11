// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl drill: the failover that everybody should practise.  A client writes while the primary is handed over, or killed,
// and then handed back; the report says for how long it could not write, which errors it got, and that every server has what it was told of.
//
// Must never begin on a cluster that is not healthy.
#pragma once

#include "client/conninfo.hpp"
#include "switchover_options.hpp"

#include <string>

namespace pg_ha::cli {

struct DrillOptions {
    Conninfo conninfo; // of all servers, or of the local one
    std::string kill;  // for the shell, with {host}, {port} and {name} of the primary; empty: hand over

    // The connection options that lead the client to a router. Empty: the client connects to the servers.
    Conninfo router;

    SwitchoverOptions switchover{};
};
int run_drill(const DrillOptions &options); // throws Failure

} // namespace pg_ha::cli
