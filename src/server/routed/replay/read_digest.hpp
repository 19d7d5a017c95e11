// SPDX-License-Identifier: PostgreSQL
//
// With keep_keys: a digest of the row versions that a transaction's scans have returned, and of how many rows it has
// written, at any depth of functions, triggers and foreign keys. A replay with the same digest has seen nothing that
// was changed after the original saw it. A read that this file cannot watch must make the digest unknown.
#pragma once

extern "C" {
#include "postgres.h"
#include "executor/execdesc.h"
}

namespace pg_ha {

// One of these follows each ExecutorStart().
void watch_reads(QueryDesc *query);
void skip_reads(QueryDesc *query);

void note_unwatched_read();

// Returns 0 if it is unknown.
uint64 digest_of_reads();

// The transaction's snapshot is newer than its keys, by transactions from this ID on. It is lost at any further read,
// unless a foreign key finds an older row or its own. The WAL of those transactions begins at `since`.
void refuse_reads_from(TransactionId oldest_committed, XLogRecPtr since);

// Before a commit. It applies that rule to the foreign keys that PostgreSQL has checked without the executor.
void check_rows_of_foreign_keys();

// When the session is idle.
void forget_reads();

} // namespace pg_ha
