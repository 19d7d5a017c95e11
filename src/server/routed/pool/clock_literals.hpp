// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL evaluates a literal such as 'now' or 'today 12:00' once, when it analyzes the statement. This file finds
// the constants that may have come from the clock. It may find too many, but must never miss one.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

bool has_clock_literal(Query *query);

// Takes the row of an SQL function. No hook sees the analysis of a body that the planner inlines.
bool inlines_clock_literal(HeapTuple function);

} // namespace pg_ha
