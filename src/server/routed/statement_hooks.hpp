// SPDX-License-Identifier: PostgreSQL
//
// Observes what a routed session runs, at any depth of functions and triggers. Other sessions pass with one test.
#pragma once

struct PlannedStmt;

namespace pg_ha {

void statement_hooks_install();

// Of a query string that may have several.
bool is_last_statement(const PlannedStmt *planned, const char *text);

} // namespace pg_ha
