// SPDX-License-Identifier: PostgreSQL
//
// Decides which sessions a fenced primary ends.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// For hooks.cpp. PostgreSQL would attribute the end of the session to an administrator.
void explain_end_of_session(const ErrorData *message);

// Runs in the last transaction of the login. A member that rewinds is no application, and may be the missing vote.
void watch_session(bool rewinds);

// False while login event triggers run.
bool login_is_complete();

// The session has used a table, so it is an application's, whatever its role.
void note_use_of_tables();

// The session may get an advisory lock or LISTEN that outlasts its transaction.
void note_lock_or_listen();

// The running request gives up the lease, and must still be answered.
void spare_this_request();

// In a signal handler, once the lease has been gone for pg_ha.fence_wait. No commit may be waiting for standbys.
bool must_end_without_lease();
void end_fenced_session();

// ERROR 25006 unless the lease holds or returns within pg_ha.fence_wait.
void refuse_write_without_lease(const char *what);

// Before each statement: FATAL 57P01 if this session's last write was refused and the lease has long been gone.
void end_session_if_refused();

} // namespace pg_ha
