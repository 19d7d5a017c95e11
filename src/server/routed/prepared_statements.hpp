// SPDX-License-Identifier: PostgreSQL
//
// A prepared statement keeps its parameter types and its result columns on every backend of its session.
//
// A restored statement is like one whose tables have changed. PostgreSQL analyzes it at its next use, with the settings
// of that moment, and raises its own error if the columns differ. So restoring takes no lock and needs no privilege.
#pragma once

#include "routed.hpp"

struct CachedPlanSource;
struct PlannedStmt;

namespace pg_ha {

// Appends the body of ParseComplete: the signature of release 1.2, and the routing::Contract.
void describe_parsed_statement(Buffer *body);

// For the SQL commands. A null name means all statements.
void report_prepared(const PlannedStmt *planned, const char *query);
void report_deallocated(const char *name);

// Returns a statement that is not saved yet. It needs a transaction, and any error in it must end the session.
CachedPlanSource *build_statement(const routing::AttachedStatement &given);

// Returns the name in the server's encoding. It needs a transaction unless the name is ASCII.
const char *name_of_statement(const routing::AttachedStatement &given);

// Both are for an Attach without `statements_of`. The second needs a transaction if the first returns true, and any
// error in it must end the session.
bool defines_statements(std::string_view statements);
void restore_statements(const routing::Attach &attach);

// At ParseComplete: returns true if the text was routing::unnamed_command, and the router's statement has replaced it.
bool restore_unnamed_if_announced();

} // namespace pg_ha
