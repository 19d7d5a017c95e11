// SPDX-License-Identifier: PostgreSQL
//
// The option -d of the subcommands that connect to members of the cluster.
#pragma once

#include "cli/command/command_line.hpp"
#include "cli/host/local_server.hpp"
#include "client/local_socket.hpp"

namespace pg_ha::cli {

inline constexpr const char *any_members_help =
    "one or more members, e.g. \"host=db1,db2,db3 user=alice\" (default: libpq's environment variables)";

inline constexpr const char *privileges_help =
    "Run it on any member as root or as the server's user, or with -d as a member of ha_operator.";

inline constexpr const char *order_exit_status =
    "0 success, 1 refused or failed, 2 no primary, 3 no server reachable,\n4 invalid command line.";

// False if the string or PGHOST names a host for TCP.
inline bool names_this_host(const Conninfo &conninfo) {
    const char *variable = std::getenv("PGHOST");
    const std::string host = conninfo.get("host").empty() && variable != nullptr ? variable : conninfo.get("host");
    return host.empty() || is_socket(host);
}

// The Action that calls `run`. Without a connection string, root connects as the user of the server on this host.
template <class Options>
Action with_members(int (*run)(const Options &), Options options, const std::string &conninfo) {
    options.conninfo = Conninfo(conninfo);
    return [run, options = std::move(options)] {
        if (options.conninfo.text().empty())
            work_as_local_user();
        return run(options);
    };
}

} // namespace pg_ha::cli
