// SPDX-License-Identifier: PostgreSQL
//
// A lock holder is a routed session whose client has been told that its open transaction has an advisory lock or a
// lock from LOCK TABLE, or that has idled with explicit row locks for longer than a drain. Other connections may work
// under that lock, so the session ends with it. A switchover must not drop an advisory or table lock unasked. It waits
// only for the row locks that it finds, and drops later ones, because a job queue is never without them.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

struct SessionSlot;

// Why a switchover cannot carry a holder's transaction (routed/state/transaction_locks.hpp).
enum class CarryObstacle : uint8 {
    none,
    write,
    snapshot,
    savepoint,
    cursor,
    transaction_state,
    size,
    request,
    session_state,
    cluster,
};

// Returns a clause such as "its transaction has written".
const char *describe_obstacle(CarryObstacle obstacle);

// Only a router's backend can tell how it has logged in (routed/login/login.hpp). The function needs a transaction.
extern bool (*login_is_repeatable_hook)(const SessionSlot &slot);

bool is_lock_holder(SessionSlot *slot);

// True if the drain is on, and each member that may become the primary would enforce the reservation.
bool cluster_carries_transactions();

// These need a transaction. The second returns a holder that refuses the switchover of this backend, or null.
CarryObstacle carry_obstacle_of(SessionSlot *slot, bool cluster_carries);
enum class Holders { all, long_running };
SessionSlot *find_blocking_holder(Holders holders, CarryObstacle *obstacle);

// Returns any holder that a switchover must not end, or null. It raises no error.
SessionSlot *find_lock_holder();

// Returns a holder of row locks alone whose transaction began before this TimestampTz, and which is not exempt; or
// null.
SessionSlot *find_row_lock_holder(int64 began_before);

// The process ID, user, database and application of a holder. It raises no error.
struct HolderName {
    char text[288];
};
HolderName name_of_holder(const SessionSlot &slot);

} // namespace pg_ha
