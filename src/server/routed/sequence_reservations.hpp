// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL logs a sequence once in 33 values, so a value can depend on the WAL record of another, open transaction.
// No commit may be acknowledged before the quorum has the records that reserve its values. This applies to all
// sessions.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// From _PG_init: after fence_install(), so that the fence sees the commit that this file causes, and before
// routed_install(), so that this commit gets no commit mark. It has no effect, so a router may repeat its request.
void sequence_reservations_install();

// Returns the end of the last WAL record of a sequence that the transaction has used, which covers all values drawn so
// far. It is zero if the sequence is not logged.
XLogRecPtr end_of_reservation(Oid sequence);

// True if the WAL up to there is as durable as the session's synchronous_commit asks.
bool is_safe_from_failover(XLogRecPtr end);

} // namespace pg_ha
