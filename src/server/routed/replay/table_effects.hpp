// SPDX-License-Identifier: PostgreSQL
//
// Two kinds of tables are not in the WAL. A foreign table is an effect outside the database. An unlogged table is empty
// on the next primary, so a session that has used one must not continue there.
#pragma once

extern "C" {
#include "postgres.h"
#include "nodes/parsenodes.h"
}

namespace pg_ha {

// Takes the range table of a plan.
void before_tables_of_query(const List *tables);

// For the statements that use a table without a plan.
void before_tables_of_utility(const Node *statement);
void before_truncate(Oid table);

} // namespace pg_ha
