// SPDX-License-Identifier: PostgreSQL
//
// A pooled backend stores the named statements of its recent clients, outside PostgreSQL's table. A statement enters
// that table when PostgreSQL first looks its name up, and leaves it with its client. So a change of client costs only
// what the previous one has used. Equal statements share one definition and one plan, whatever their names.
//
// Only an Attach changes what is stored, so the router knows it. No lookup may find a name of another client.
#pragma once

#include "routed.hpp"

namespace pg_ha {

// Both are for an Attach with `statements_of`. The second needs a transaction if the first returns true, and any error
// in it must end the session.
bool needs_catalog_to_store(std::string_view statements);
void load_statements(const routing::Attach &attach);

// Before PostgreSQL finds, adds or removes this name in its table.
void enter_stored_statement(const char *name);

// Before pg_prepared_statements reads PostgreSQL's table.
void enter_all_stored_statements();

// After DEALLOCATE ALL.
void hide_stored_statements();

// Returns the number of the current client's statements that PostgreSQL has yet to look up.
int count_unused_statements();

} // namespace pg_ha
