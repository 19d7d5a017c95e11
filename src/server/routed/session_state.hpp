// SPDX-License-Identifier: PostgreSQL
//
// With each ReadyForQuery the backend reports what has changed in its session, so the router knows it after a crash.
// It must never report that a session can move while it has state that the next backend would lack.
#pragma once

#include "routing/messages.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// The session may have gained or lost state of this kind.
void note_session_state(routing::Pin kind);

// The session has state that it cannot release, except that DISCARD ALL ends its use of unlogged tables.
void note_lasting_state(routing::Pin kind);
void note_discard_all();

// The session may have left state in a C extension. It can move, but no other client may get its backend.
void note_backend_memory();

// In a pool. Ends the process if the previous client had to keep this backend.
void note_other_client(bool uses_unlogged_tables);

// Reads the catalog, and so needs a transaction.
bool has_temporary_objects();

// Between two requests of the client.
void in_own_transaction(void (*check)());

// The router has found this reason, or Pin::none, why the session cannot move.
void note_pin_of_router(routing::Pin pin);

void note_held_cursor(const char *name);
void note_commit();
void note_abort();
bool has_committed_in_request();

// Before a commit: whether the next report could differ from the last one.
bool session_state_may_have_changed();

void report_session_state(bool idle);
void report_seen();
void report_position(const routing::Position &position);

} // namespace pg_ha
