// SPDX-License-Identifier: PostgreSQL
//
// Reports the session's pins to its router, and to a drain. A session must never seem able to move while it has state
// that the next backend would lack.
#pragma once

#include "routing/decisions.hpp"

namespace pg_ha {

extern routing::SessionPins session_pins;

void set_pin(routing::Pin kind, bool present);

// The session may have gained or lost state of this kind.
void note_session_state(routing::Pin kind);

// The session has state that it cannot release, except that DISCARD ALL ends its use of unlogged tables.
void note_lasting_state(routing::Pin kind);

// The router has found this reason, or Pin::none, why the session cannot move.
void note_pin_of_router(routing::Pin pin);

// If the session is idle, all its pins must have been checked.
void report_pins(bool idle, bool fits_in_ticket);

// In a pool. Ends the process if the previous client had to keep this backend.
void reset_pins(const routing::PooledClient &next);

// A router cannot repeat the running request, which copies from or to its client.
void note_copy();

} // namespace pg_ha
