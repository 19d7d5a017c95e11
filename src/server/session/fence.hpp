// SPDX-License-Identifier: PostgreSQL
//
// The commit fence: no session may acknowledge a commit without the lease.  See fence.cpp for the
// ends of transactions and statements.cpp for what is refused before it begins.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xact.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

bool fence_applies();            // this server is a member of a cluster, and this process no autovacuum worker
void fence_this_transaction();   // looked at when it ends, although it may never take an xid
void fence_this_read();          // the same, but only before its commit
bool commit_needs_lease();       // after either of these two; a signal handler may ask
void expect_sequence_values();   // the transaction may draw some without a call of nextval()
bool may_have_sequence_values(); // after that or fence_this_transaction(), which each call of nextval() makes
// Before and after COMMIT PREPARED and ROLLBACK PREPARED, which finish a transaction other than their own.
void fence_finishing_prepared(bool commits);
void fence_prepared_finished(bool committed);

// The last transaction of this session whose loss would matter.
struct LastCommit {
    XLogRecPtr end; // invalid: there was none
    bool flushed;
};
LastCommit fence_last_commit();

// For hooks.cpp.
void fence_transaction_event(XactEvent event);

} // namespace pg_ha
