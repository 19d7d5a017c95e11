// SPDX-License-Identifier: PostgreSQL
//
// The replication slots that a server had before it became a member. Its former manager no longer advances them, so
// they would retain WAL without a limit, and on all members once this server has been the primary.
//
// Must never drop a slot that is in use, or one that a user may have made.
#pragma once

#include "cli/host/local_server.hpp"
#include "client/session.hpp"

namespace pg_ha::cli {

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
