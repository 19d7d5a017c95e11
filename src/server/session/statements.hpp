// SPDX-License-Identifier: PostgreSQL
//
// What a statement has to pass before it begins.  See statements.cpp.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// For hooks.cpp.
void fence_query(QueryDesc *query, int flags);
void fence_function(Oid object);
void fence_utility(UtilityCall &call);

bool takes_session_advisory_lock(Oid function);

// The same, for the session or the transaction.
bool takes_advisory_lock(Oid function);

} // namespace pg_ha
