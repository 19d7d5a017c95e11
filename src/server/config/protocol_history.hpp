// SPDX-License-Identifier: PostgreSQL
//
// Adds each change by ha_set() to the history of the cluster-wide configuration, if that is in use. The change may be
// what unblocks commits, so neither side waits for a standby or a lock: the session leaves a note in shared memory, and
// the config worker stores it with a local commit.
#pragma once

namespace pg_ha::config {

// In the session. Waits a few seconds at most for the row. It may raise.
void note_protocol_change(const char *name, const char *before, const char *after);

// In the config worker, outside a transaction. Stores the oldest note, if it can.
void record_protocol_change();

} // namespace pg_ha::config
