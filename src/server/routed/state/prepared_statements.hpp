// SPDX-License-Identifier: PostgreSQL
//
// A prepared statement keeps its parameter types and its result columns on every backend of its session.
//
// A restored statement is like one whose tables have changed. PostgreSQL analyzes it at its next use, with the settings
// of that moment, and raises its own error if the columns differ. So restoring takes no lock and needs no privilege.
#pragma once

#include "routed/internals/backend_internals.hpp"
#include "routed/link/link.hpp"

namespace pg_ha {

// Appends the body of ParseComplete: a hash of the result's types, and the routing::Contract if it fits.
void describe_parsed_statement(Buffer *body);

// For the SQL commands. A null name means all statements.
void report_prepared(const PlannedStmt *planned, const char *query);
void report_deallocated(const char *name);

struct StatementText {
    const char *text;
    bool from_sql;
    std::string_view contract;
};

// Both convert to the server's encoding.
StatementText text_of_statement(const routing::AttachedStatement &given);
const char *name_of_statement(const routing::AttachedStatement &given);

// Returns a statement that is not saved yet. Any error must end the session. It needs a transaction. In a failed one it
// returns a stand-in without columns, which is enough for PostgreSQL to refuse the statement or to roll back.
CachedPlanSource *build_statement(const StatementText &given);

// At ParseComplete: returns true if the text was routing::unnamed_command, and the router's statement has replaced it.
bool restore_unnamed_if_announced();

} // namespace pg_ha
