// SPDX-License-Identifier: PostgreSQL
//
// What becomes of a session that is cancelled or terminated while its commit waits for the standbys.
#pragma once

namespace pg_ha {

// For hooks.cpp.
void cancelled_wait_at_login(int status);

void guard_wait(); // this transaction will wait for the standbys, if it gets that far
bool client_was_let_go();
bool end_wait_guard(); // it has ended; true: its client was let go meanwhile

} // namespace pg_ha
