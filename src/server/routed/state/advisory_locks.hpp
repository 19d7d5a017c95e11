// SPDX-License-Identifier: PostgreSQL
//
// This backend's advisory locks, as a list of routing::HeldLock.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

enum class LockScope { session, transaction };

// Equal locks give equal lists, unless one was released and acquired again.
void encode_advisory_locks(Buffer *list, LockScope scope);

// Returns false if another session holds one of them. It never waits.
bool acquire_advisory_locks(std::string_view list, LockScope scope);

// The request may acquire or release session-level advisory locks.
void note_lock_change();

// The locks that the client knows it has, which are recorded at each ReadyForQuery.
void note_answered_locks(bool idle);
std::string_view answered_locks();

// Sends routing::WaitsForSessionLock. PostgreSQL has no hook for a lock wait, so the report precedes each call that can
// wait, also if the lock turns out to be free. It must never be missing when such a call waits.
void report_possible_lock_wait();
void forget_lock_calls(XactEvent event);

// PostgreSQL is preparing a call of this built-in function.
void note_function_that_may_wait(Oid function);

} // namespace pg_ha
