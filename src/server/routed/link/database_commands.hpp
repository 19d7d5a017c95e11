// SPDX-License-Identifier: PostgreSQL
//
// DROP DATABASE and similar commands lock a database against new logins, and then wait 5 s for its backends to exit. A
// pool must neither repeat a login past that lock, nor keep a backend there that no session needs. This file only
// informs the routers, and never ends a backend.
#pragma once

#include "link.hpp"

namespace pg_ha {

struct SessionSlot;

// For hooks.cpp. They observe the commands of all sessions, also of direct ones.
void run_database_command(UtilityCall &call);
void end_database_command(XactEvent event);
void end_nested_database_command(SubXactEvent event);

// True if a login to this backend's database would wait now. Needs no transaction, and never waits.
bool own_database_is_locked();

// Returns the database for which this slot's backend runs such a command, if it still has a pooled backend. Otherwise
// returns InvalidOid. Takes no lock.
Oid database_awaited_by(SessionSlot &slot);

} // namespace pg_ha
