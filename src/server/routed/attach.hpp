// SPDX-License-Identifier: PostgreSQL
//
// Between transactions, the router brings this backend up to date with its session's state. Any client can pose as a
// router, so nothing here may give a session more than its own statements could.
#pragma once

namespace pg_ha {

// Both are for the moment of ParseComplete.
bool is_attach_command();
void attach_session();

// Gives a replayed transaction the now() that it had on the standby.
void restore_start_time();

} // namespace pg_ha
