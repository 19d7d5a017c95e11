// SPDX-License-Identifier: PostgreSQL
//
// A pooled backend stores the texts of its recent clients' named statements. A statement is parsed, and enters
// PostgreSQL's table, when PostgreSQL first looks its name up. It leaves that table with its client, so a change of
// client costs only what the previous one has used. Equal statements share one text and one plan, whatever their names.
//
// Only an Attach changes what is stored, so the router knows it. No lookup may find a name of another client.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// Any error must end the session.
void restore_statements(const routing::Attach &attach);

// Before PostgreSQL finds, adds or removes this name in its table.
void enter_stored_statement(const char *name);

// Before pg_prepared_statements reads PostgreSQL's table.
void enter_all_stored_statements();

// After DEALLOCATE ALL.
void hide_stored_statements();

// Before each utility statement, because only those end a failed transaction. See build_statement().
void withdraw_stand_ins();

// Of the current client, including those that PostgreSQL has yet to look up.
int64 count_named_statements();

} // namespace pg_ha
