// SPDX-License-Identifier: PostgreSQL
//
// Plans and compiled functions stay in a pooled backend. PostgreSQL does not track all settings that went into them,
// so this file discards those that could give the next client another answer than a backend of its own. PostgreSQL
// may discard them at any time, so discarding too many is safe.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
#include "access/htup.h"
}

namespace pg_ha {

// At the end of a pooled backend's login.
void share_caches();

// Before and after the next client's settings are applied.
void take_caches_from_client();
void pass_caches_to_client(bool has_other_settings);

// After each report of the settings, because the client may reset them before the next client comes.
void check_settings_of_plans();

// These have no effect outside a pool.
void note_new_object(Oid catalog);
void note_possible_assignment();            // before SET, RESET and set_config()
void before_cached_function(HeapTuple row); // in SQL or PL/pgSQL, or an alias of a built-in one
void note_volatility(HeapTuple row);        // of a function in another procedural language

// For hooks.cpp.
void note_analysis(const ParseState *state, Query *query);
void note_started_query(const QueryDesc *query);
uint64 before_planning(); // returns the argument of the next function
void after_planning(uint64 earlier_queries);

} // namespace pg_ha
