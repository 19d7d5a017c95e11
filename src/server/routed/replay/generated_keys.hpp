// SPDX-License-Identifier: PostgreSQL
//
// With pg_ha.replay_transactions = keep_keys: records the values of nextval(), identity columns and gen_random_uuid(),
// and returns them again in a replay. A call that this file misses is safe, because the router compares all answers,
// and the server the last value of each sequence.
#pragma once

#include "routing/replay.hpp"

extern "C" {
#include "postgres.h"
#include "executor/execdesc.h"
}

namespace pg_ha {

// After ExecutorStart().
void watch_generated_keys(QueryDesc *query);

// After each request of a replay. Returns why the sequence values that it has kept must not be committed, or none.
routing::ReplayObstacle check_order_of_keys(bool is_last_request);

// Before a ReadyForQuery: the first inside a transaction block, the second outside.
void report_generated_keys();
void forget_generated_keys();

} // namespace pg_ha
