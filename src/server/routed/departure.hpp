// SPDX-License-Identifier: PostgreSQL
//
// Moves a session's advisory locks and LISTEN in a planned change of primary. At the end of the drain, the backend
// reserves them (session/reservations.hpp), sends its last notifications, and exits with a ticket for its router. The
// next backend presents the ticket and reclaims them, on whichever server is the primary then.
//
// A session must never continue if it has missed a notification, or if another session could have held its lock.
#pragma once

#include "routed.hpp"

namespace pg_ha {

// The request may acquire or release session-level advisory locks.
void note_lock_change();

// At ReadyForQuery: records the locks that the client knows it has. Returns false if they exceed a ticket.
bool note_answered_locks(bool idle);

// In a transaction: records the channels of LISTEN, and returns whether there are any.
bool note_channels();

// At the FATAL error of a drain or a shutdown. If this returns true, the backend sends the report during its exit.
bool begin_departure(const routing::Unavailable &report);

// Outside a transaction. A failure ends the session.
void reclaim(std::string_view ticket);

} // namespace pg_ha
