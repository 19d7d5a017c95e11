// SPDX-License-Identifier: PostgreSQL
//
// Follows the answer to the current request, so that a commit mark can have what the router may not receive.
#pragma once

#include "link.hpp"

namespace pg_ha {

void begin_answer();
bool has_begun_answer();
void note_message_sent(char type, std::string_view body);

// A statement of the client has started or finished. PostgreSQL may commit before it sends the statement's tag.
void note_statement_started();
void note_statement_finished(CommandTag tag, uint64 rows, bool ends_query);

// Of a query string that may have several.
bool is_last_statement(const PlannedStmt *planned, const char *text);

// Before a commit. It flushes whatever the result lacks, and encrypts the rows.
routing::AnswerEnd unsent_end_of_answer(bool changes_session);

} // namespace pg_ha
