// SPDX-License-Identifier: PostgreSQL
//
// A routed client knows the process ID of its first backend. pg_cancel_backend() and pg_terminate_backend() accept that
// ID wherever the session is now, and PostgreSQL checks the caller's privileges as always.
#pragma once

#include "shared/hook_arguments.hpp"

#include <string_view>

namespace pg_ha {

// For hooks.cpp.
void note_signal_function(Oid function);
void redirect_signal_calls(QueryDesc *query);

// Takes and returns the body of a NotificationResponse. The session's own notification gets the client's ID.
std::string_view with_client_pid(std::string_view notification);

// On the split port, the query that was to be cancelled may run on a standby. This tells the router.
void report_cancel();

} // namespace pg_ha
