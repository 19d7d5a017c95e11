// SPDX-License-Identifier: PostgreSQL
//
// A smart or fast stop that comes in a crash-restart cycle, before redo has begun, never ends: the postmaster waits for a
// checkpointer that nobody has told.  With PostgreSQL alone that takes a crash.  Here each demotion goes through that cycle, and
// to stop a server right after its switchover is everyday work.
#pragma once

namespace pg_ha {

void early_stop_watch(); // in the postmaster of a member, in each crash-restart cycle

} // namespace pg_ha
