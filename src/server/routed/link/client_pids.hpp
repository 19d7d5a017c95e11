// SPDX-License-Identifier: PostgreSQL
//
// A routed client knows the process ID of its first backend. pg_cancel_backend() and pg_terminate_backend() accept that
// ID wherever the session is now, and PostgreSQL checks the caller's privileges as always.
#pragma once

#include "shared/hook_arguments.hpp"
#include "shared/sessions.hpp"

namespace pg_ha {

// For hooks.cpp.
void note_signal_function(Oid function);
void redirect_signal_calls(QueryDesc *query);

// Takes and returns the body of a NotificationResponse. The session's own notification gets the client's ID.
std::string_view with_client_pid(std::string_view notification);

// On the split port, the query that was to be cancelled may run on a standby. This tells the router.
void report_cancel();

// In a pool, a signal that is meant for one client never reaches the next.
void change_cancel_key(const routing::PooledClient &client);

// Returns false if the backend no longer serves the client with that cancel key. Otherwise it serves no other client
// before end_signal_to_client(). A sender that exits in between costs the pool that backend.
bool begin_signal_to_client(SessionSlot *slot, uint64 cancel_key);
void end_signal_to_client(SessionSlot *slot);

} // namespace pg_ha
