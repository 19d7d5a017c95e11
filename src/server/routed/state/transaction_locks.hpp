// SPDX-License-Identifier: PostgreSQL
//
// Finds out whether the open transaction makes this session a lock holder (shared/lock_holders.hpp), and describes it
// for a ticket (departure.hpp), so that the next backend can continue it.
//
// Only a READ COMMITTED transaction that has locked, read and changed settings is described. Each of its statements
// gets a new snapshot, so nothing else of it can be observed. The description must never lack a part of its state.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// Before each statement or function, at any depth.
void note_query_of_transaction(const PlannedStmt *planned);
void note_utility_of_transaction(const Node *statement);
void note_function_of_transaction(Oid function);

// A switchover carries a holder in the middle of a request, unless the router could not repeat that request.
void note_partial_answer(char type, std::size_t bytes);
void check_request_of_holder(); // before each statement runs
void note_unrepeatable_request();

// After ReadyForQuery. With explicit row locks, it waits for the next request, and returns true if the transaction has
// used no table for longer than a drain. The next check then finds a lock holder.
bool idles_with_row_locks();
void release_row_locks(SubXactEvent event, SubTransactionId ended); // for hooks.cpp

// At ReadyForQuery inside a transaction, and at the transaction's end.
void check_transaction_locks();
void forget_transaction_locks();

// As of the last check. The second returns the fields of a routing::CarriedTransaction, or nothing.
bool holds_transaction_locks();
std::string_view carried_transaction();

// Makes the transaction that has just begun equal to the described one. Returns false if another session has one of
// its advisory locks. It cancels the other holders of its table locks.
bool continue_transaction(std::string_view description);

} // namespace pg_ha
