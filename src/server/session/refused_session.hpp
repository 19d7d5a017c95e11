// SPDX-License-Identifier: PostgreSQL
//
// Ends a session that keeps using a fenced primary after a write was refused there.
#pragma once

namespace pg_ha {

// ERROR 25006 unless the lease holds or returns within pg_ha.fence_wait.
void refuse_write_without_lease(const char *what);

// Before each statement: FATAL 57P01 if this session's last write was refused and the lease has long been gone.
void end_session_if_refused();

} // namespace pg_ha
