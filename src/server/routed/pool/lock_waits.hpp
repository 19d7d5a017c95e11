// SPDX-License-Identifier: PostgreSQL
//
// Sends routing::WaitsForSessionLock. PostgreSQL has no hook for a lock wait, so the report precedes each call that can
// wait, also if the lock turns out to be free. It must never be missing when such a call waits.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// For hooks.cpp.
void report_possible_lock_wait();
void forget_lock_calls(XactEvent event);

// PostgreSQL is preparing a call of this built-in function.
void note_function_that_may_wait(Oid function);

} // namespace pg_ha
