// SPDX-License-Identifier: PostgreSQL
//
// What PostgreSQL itself has reported about this server: damaged data, and logins that fail because of it. Both are
// part of the member's fitness. A report of damage lasts until the data is replaced, or an operator clears it.
//
// It goes by SQLSTATE, and must never count an error that a user has raised or another server has sent.
#pragma once

#include "hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp.
void notice_damage(const ErrorData *error);
void notice_login(XactEvent event);

// Postmaster, before recovery.
void damage_at_start();

// Keeps an earlier report. Raises no error.
void report_damage(const char *detail);

// Returns whether there was a report.
bool clear_damage();

// The text of the report, or null.
const char *reported_damage();

// The clients' newest logins have all failed for a fault of the storage, perhaps of only one database.
bool client_logins_fail();

// Makes this process the server's own login (probes/own_login.hpp). Its outcome counts when it exits.
void begin_own_login();

// The server's own login has failed too.
bool logins_fail();

} // namespace pg_ha
