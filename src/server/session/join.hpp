// SPDX-License-Identifier: PostgreSQL
//
// ha_invite() and ha_join(): what hooks.cpp calls.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xact.h"
}

namespace pg_ha {

// The commit of ha_join() restarts the server, and a rollback withdraws the request.
void join_at_transaction_end(XactEvent event);
void join_at_subtransaction_end(SubXactEvent event, SubTransactionId own);

// Raises an ERROR if a configuration file has a setting with pg_ha's prefix that does not exist.
void require_known_settings(const char *action);

// Replaces the hint of PostgreSQL's error for a function of the setup, if the database has none of that name.
void hint_at_extension(ErrorData *message);

} // namespace pg_ha
