// SPDX-License-Identifier: PostgreSQL
//
// The commands whose journals on this host say that they have begun and not finished. They may still be running.
#pragma once

#include "cli/cluster/status.hpp"

namespace pg_ha::cli {

// A journal that cannot be read is reported too. The server may be stopped, and its data directory may be empty.
// True while the copy of ha_join() is unfinished. That server has no secret yet, and accepts no connection.
bool is_joining(const LocalServer &server);

std::vector<UnfinishedCommand> unfinished_commands(const LocalServer &server);

} // namespace pg_ha::cli
