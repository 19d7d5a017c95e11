// SPDX-License-Identifier: PostgreSQL
//
// Between a failover and its replay, a transaction holds no locks. This file finds in the WAL whether another
// transaction has done anything for which it would have had to wait. The rows cannot show that, because each lock
// overwrites the previous one. In doubt, it must report a conflict.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/transam.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// Transactions that have aborted do not count.
struct OtherTransactions {
    // One of them has written or locked a row that the current transaction has locked, or has locked one of its tables,
    // or may have held one of its unique keys.
    bool have_taken_own_locks = false;

    // Invalid if none has committed.
    TransactionId oldest_committed = InvalidTransactionId;
};

// Reads the WAL from a position before the current transaction. Raises an error if that WAL has been removed.
OtherTransactions find_other_transactions(XLogRecPtr since);

} // namespace pg_ha
