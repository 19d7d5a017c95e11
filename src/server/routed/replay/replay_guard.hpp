// SPDX-License-Identifier: PostgreSQL
//
// Finds what prevents a replay of the open transaction, and applies routing::ReplayGuard to it.
#pragma once

#include "routed/link/link.hpp"

extern "C" {
#include "nodes/plannodes.h"
}

namespace pg_ha {

// From each Attach.
void expect_replay(const routing::ReplayPlan &plan, const routing::Position &locked_since);

// These raise an error during a replay. The transaction is then lost, even if a function catches the error.
void prevent_replay(routing::ReplayObstacle obstacle);
void before_external_effects();
void check_query_for_replay(const PlannedStmt *planned);
void check_utility_for_replay(const Node *statement);
void check_function_for_replay(Oid function);
void check_commit_for_replay(); // also of a transaction that has written nothing

// Before each ReadyForQuery.
void report_for_replay(bool idle);

} // namespace pg_ha
