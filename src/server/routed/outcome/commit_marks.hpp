// SPDX-License-Identifier: PostgreSQL
//
// Before a routed transaction commits, its backend writes a mark to the WAL: which request this is, and the rest of its
// answer. The mark precedes the commit record, so a server that has the commit has the mark. It needs no flush of its
// own. Result rows in it are always encrypted. routing/commit_mark.hpp has its format.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

void mark_commit(bool changes_session);
void mark_two_phase(); // before PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED

// Writes and flushes a mark by which the current transaction counts as the last request of a closed connection.
// Returns the transaction's ID.
uint64 mark_claim_of_keys(const routing::ConnectionId &connection);

// Before anything with an effect outside the database. The first call in a transaction waits for the quorum.
void mark_external_effects();

} // namespace pg_ha
