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

} // namespace pg_ha
