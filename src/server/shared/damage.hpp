// SPDX-License-Identifier: PostgreSQL
//
// What PostgreSQL itself has reported about this server: damaged data, and logins that fail because of it. Both are
// part of the member's fitness. A report of damage lasts until the data is replaced, or an operator clears it.
//
// It goes by SQLSTATE, and must never count an error that a user has raised or another server has sent.
#pragma once

#include "hook_arguments.hpp"

namespace pg_ha {

struct LoginNames;

// For hooks.cpp.
void notice_damage(const ErrorData *error);

// Postmaster, before recovery.
void damage_at_start();

// Keeps an earlier report. Raises no error.
void report_damage(const char *detail);

// Returns whether there was a report.
bool clear_damage();

// The text of the report, or null.
const char *reported_damage();

// This login has failed for a fault of the storage, here or on the primary. An earlier suspicion is kept.
void suspect_login(const char *role, const char *database);

// Returns false if no login is suspected.
bool read_suspected_login(LoginNames *login);

// Makes this process the server's own login (probes/own_login.hpp). Its outcome counts when it exits.
void begin_own_login();

// The suspected login has failed when the server itself tried it.
bool logins_fail();

} // namespace pg_ha
