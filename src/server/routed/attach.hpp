// SPDX-License-Identifier: PostgreSQL
//
// Between transactions, the router brings this backend up to date with its session's state. Any client can pose as a
// router, so nothing here may give a session more than its own statements could.
#pragma once

namespace pg_ha {

// Creates the portal whose Close announces an Attach. The session must be idle.
void expect_attach();

// At CloseComplete: returns true if it was that portal, and the router's message has been applied.
bool attach_if_announced();

// Gives a replayed transaction the now() that it had on the standby.
void restore_start_time();

} // namespace pg_ha
