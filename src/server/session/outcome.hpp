// SPDX-License-Identifier: PostgreSQL
//
// The parts of ha_transaction_outcome() that routed sessions use too.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// "in progress", "committed", "aborted" or null, as pg_xact_status() returns.
const char *transaction_status(uint64 xid);

// Returns once the write quorum has all WAL so far, under the lease. Otherwise raises an error of this level and code.
void confirm_wal_with_quorum(int level, int code);

} // namespace pg_ha
