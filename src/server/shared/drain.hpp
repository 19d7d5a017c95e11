// SPDX-License-Identifier: PostgreSQL
//
// Draining before a planned change of primary: new transactions wait, and open ones get pg_ha.drain_timeout to finish.
// It only spares clients an error. No guarantee depends on it, and each wait here ends by itself.
#pragma once

#include "hook_arguments.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

struct SessionSlot;

// For hooks.cpp.
void unmark_at_transaction_end(XactEvent event);

// ---- for the process that drains ----

// Returns false if another drain is in progress, which the caller then must not end.
bool begin_drain();
void end_drain();
bool is_draining();

// Whether an open transaction of another session may still finish. One that was older than the timeout when the drain
// began, at `since`, is not waited for.
enum class Drained { all_sessions, routed_sessions };
bool transactions_may_finish(Drained sessions, int64 since);

// True while transactions may finish. It then asks the sessions that can depart (routed/departure.hpp) to leave, and
// stays true while they do.
bool drain_waits(Drained sessions, int64 since);
bool can_depart(SessionSlot *slot);
int departure_timeout_ms();

// Terminates a routed backend as a fast shutdown would, so that its session can move. False for any other backend.
bool ask_to_leave(SessionSlot *slot);

// ---- for sessions ----

// Before a statement that begins a transaction block, or uses a table. May raise an error.
void wait_for_drain();

// Makes a drain wait for this transaction, without waiting for the drain.
void count_in_drain();

// True while the transaction has not got past wait_for_drain().
bool is_held_by_drain();

// A drain waits for a routed session's new cursors, locks and temporary objects as it does for a transaction.
void begin_brief_state();
void end_brief_state();

bool is_asked_to_leave();

// In the handler of SIGTERM, during a fast shutdown or after ask_to_leave(): true if this routed session may finish its
// transaction first.
bool defer_termination();
void terminate_if_deferred(); // when the transaction has ended

} // namespace pg_ha
