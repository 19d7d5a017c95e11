// SPDX-License-Identifier: PostgreSQL
//
// What a statement has to pass before it begins.  See statements.cpp.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

void statements_install(); // from _PG_init

bool takes_session_advisory_lock(Oid function);

// The same, for the session or the transaction.
bool takes_advisory_lock(Oid function);

} // namespace pg_ha
