// SPDX-License-Identifier: PostgreSQL
//
// What Patroni or another manager has left on a server that becomes a member. Each part of Patroni's policy is carried
// over or named. No manager advances the former replication slots any more, so they would retain WAL without a limit,
// and on all members once this server has been the primary.
//
// Must never print a value of Patroni's files beyond those that it carries over, because they contain passwords.
// Must never drop a slot that is in use, or one that a user may have made.
#pragma once

#include "cli/host/member_settings.hpp"

namespace pg_ha::cli {

// Adds to `asked` what neither the user nor the server's files have set. Does nothing for a server without Patroni.
void take_over_patroni_policy(const LocalServer &server, Settings &asked);

// True if Patroni has dropped every slot on this server that was not its own. False for a mere copy of such a server.
bool patroni_owns_slots(const LocalServer &server);

struct FormerSlots {
    std::string on_primary; // through which this standby has streamed; in a cascade, it is on another standby
    std::vector<std::string> own;
};
FormerSlots former_slots(const LocalServer &standby);

// For a member that has joined. It drops Patroni's slots, and names all others. A repeated command touches this
// server's own slots only if the primary still has this standby's slot, which is dropped last.
void clear_former_slots(const LocalServer &server, const FormerSlots &former, bool is_repeated);

// Of the logical slots on this primary that a failover would lose.
void warn_of_logical_slots(Session &primary);

} // namespace pg_ha::cli
