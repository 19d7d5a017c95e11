// SPDX-License-Identifier: PostgreSQL
//
// Moves a session's advisory locks and LISTEN in a planned change of primary. At the end of the drain, the backend
// reserves them (session/reservations.hpp), sends its last notifications, and exits with a ticket for its router. The
// next backend presents the ticket and reclaims them, on whichever server is the primary then.
// In a switchover, the ticket also carries an open transaction that holds locks (transaction_locks.hpp).
//
// A session must never continue if it has missed a notification, or if another session could have held its lock.
#pragma once

#include "routed/link/link.hpp"

extern "C" {
#include "nodes/nodes.h"
}

namespace pg_ha {

// False if the session's locks and channels exceed a ticket.
bool fits_in_ticket();

// At the FATAL error of a drain or a shutdown. If this returns true, the backend sends the report during its exit.
bool begin_departure(const routing::Unavailable &report);

bool has_transaction(std::string_view ticket);

// Outside a transaction. A failure ends the session. A ticket's transaction continues with the router's BEGIN.
void reclaim(std::string_view ticket);
bool awaits_carried_transaction();

// Before each utility statement.
void reclaim_transaction(const Node *statement);

} // namespace pg_ha
