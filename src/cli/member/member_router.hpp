// SPDX-License-Identifier: PostgreSQL
//
// The option --router-port of create and join: a pg_ha_router for the network on this member, as an instance of the
// packaged systemd unit with a drop-in. The router has its own user, and sees only the directory "router" of the state
// directory.
//
// Must never give the router the cluster secret, nor let root open a path that the server's user has chosen.
#pragma once

#include "setup.hpp"

namespace pg_ha::cli {

// Before any change. Throws Failure if the router that `options` ask for could not run with the `planned` settings.
void check_router(const LocalServer &server, const SetupOptions &options, const ReadSetting &planned);

// Starts, changes or removes the router as `options` ask. The server must be a running member.
void set_up_router(const Steps &steps, const LocalServer &server, const SetupOptions &options);

// The unit of this member's router if it does not run. Otherwise empty.
std::string stopped_router_unit(const LocalServer &server);

// Does nothing if this member has no router.
void remove_router(const Steps &steps, const LocalServer &server);

} // namespace pg_ha::cli
