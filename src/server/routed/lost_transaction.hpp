// SPDX-License-Identifier: PostgreSQL
//
// A session that moved inside a transaction has lost it. Its router opens a transaction block in its place, which must
// never commit, and in which only ROLLBACK succeeds. All else fails as after a serialization failure, which
// applications already retry. So does the rest of the request that ends the block, which the router may be repeating.
#pragma once

#include "routing/replay.hpp"

namespace pg_ha {

// The next transaction block stands for the lost one.
void expect_lost_transaction(bool has_left_standby, routing::ReplayObstacle obstacle);
void lost_transaction_at_ready(bool idle);
bool transaction_is_lost();

void fail_if_transaction_is_lost();

// The current transaction is a replay that cannot continue.
void mark_open_transaction_lost(routing::ReplayObstacle obstacle);

// The body of an ErrorResponse. It replaces errors that only follow from the loss, such as a missing savepoint.
std::string_view lost_transaction_error();

} // namespace pg_ha
