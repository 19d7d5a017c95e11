// SPDX-License-Identifier: PostgreSQL
//
// The statements whose generic plan does exactly what a plan for the values of their parameters would do: those that
// read or change one row by a whole unique key, or insert one row. Anything that this file does not know is refused.
#pragma once

#include "routed/internals/backend_internals.hpp"

namespace pg_ha {

// Both need the lock of the statement's table. The second is for the generic plan of a statement that passes the first.
bool is_reusable_statement(const CachedPlanSource *statement);
bool is_reusable_plan(const CachedPlan *plan);

// Returns the table of a statement that passes.
const RangeTblEntry *table_of_statement(const CachedPlanSource *statement);

} // namespace pg_ha
