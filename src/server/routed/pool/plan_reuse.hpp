// SPDX-License-Identifier: PostgreSQL
//
// A backend stores the analysis and the generic plan of the unnamed statements that reusable_plans.hpp accepts. At a
// router's lookup, it lends them to the empty statement that PostgreSQL has just made of that lookup.
//
// A lookup does not wait for its table. In any doubt it misses, and PostgreSQL parses the client's text itself. So each
// error and notice of a Parse is PostgreSQL's own.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// At ParseComplete. Returns true after a lookup that has missed, whose ParseComplete must not be sent.
bool look_up_plan_if_asked();

// At BindComplete.
void after_bind();

// At a notice and at an error, which may be those of the Parse after a miss.
void note_notice_for_reuse();
void forget_missed_lookup();

} // namespace pg_ha
