// SPDX-License-Identifier: PostgreSQL
//
// Before a routed transaction commits, its backend writes a mark to the WAL: which request this is, and the rest of its
// answer. The mark precedes the commit record, so a server that has the commit has the mark. It needs no flush of its
// own. Result rows in it are always encrypted. routing/commit_mark.hpp has its format.
#pragma once

#include "routing/messages.hpp"

extern "C" {
#include "postgres.h"
#include "tcop/cmdtag.h"
}

namespace pg_ha {

void begin_answer();
bool has_begun_answer();
void note_message_sent(char type, std::string_view body);

// A statement of the client has started or finished. PostgreSQL may commit before it sends the statement's tag.
void note_statement_started();
void note_statement_finished(CommandTag tag, uint64 rows, bool ends_query);

void mark_commit();
void mark_two_phase(); // before PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED

// Writes and flushes a mark by which the current transaction counts as the last request of a closed connection.
// Returns the transaction's ID.
uint64 mark_claim_of_keys(const routing::ConnectionId &connection);

// Before anything with an effect outside the database. The first call in a transaction waits for the quorum.
void mark_external_effects();
bool has_external_effects();
void end_external_effects(); // when the session is idle

} // namespace pg_ha
