// SPDX-License-Identifier: PostgreSQL
//
// What Patroni has left on a server that becomes a member: its dynamic configuration in the data directory, and its
// own file. Each part of that policy is carried over or named.
//
// Must never print a value of Patroni's files beyond those that it carries over, because they contain passwords.
#pragma once

#include "cli/host/member_settings.hpp"

namespace pg_ha::cli {

// Adds to `asked` what neither the user nor the server's files have set. Does nothing for a server without Patroni.
void take_over_patroni_policy(const LocalServer &server, Settings &asked);

// True if Patroni has dropped every slot on this server that was not its own. False for a mere copy of such a server.
bool patroni_owns_slots(const LocalServer &server);

} // namespace pg_ha::cli
