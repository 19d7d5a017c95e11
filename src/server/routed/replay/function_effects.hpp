// SPDX-License-Identifier: PostgreSQL
//
// What a function may do that a rollback does not undo. If that is not known, it counts as an effect outside the
// database, and the transaction is not tried again.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

void before_builtin_function(Oid function);
void before_user_function(Oid function);

// Whether the current transaction sends a notification.
void note_notification();
bool take_notification();

} // namespace pg_ha
