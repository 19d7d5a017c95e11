// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL logs a sequence once in 33 values, so a value can depend on the WAL record of another, open transaction.
// No commit may be acknowledged before the quorum has the records that reserve its values. This applies to all
// sessions.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// For hooks.cpp.
void cover_reservations(XactEvent event);
void cover_reservations_before_discard(UtilityCall &call);

// Returns the end of the last WAL record of a sequence that the transaction has used, which covers all values drawn so
// far. It is zero if the sequence is not logged.
XLogRecPtr end_of_reservation(Oid sequence);

// True if the WAL up to there is as durable as the session's synchronous_commit asks.
bool is_safe_from_failover(XLogRecPtr end);

} // namespace pg_ha
