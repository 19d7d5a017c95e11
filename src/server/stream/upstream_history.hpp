// SPDX-License-Identifier: PostgreSQL
//
// The primary's timeline history, as a walreceiver uses it before it streams. All of these may ereport(ERROR).
#pragma once

extern "C" {
#include "postgres.h"
#include "replication/walreceiver.h"
}

namespace pg_ha {

// The text of the primary's own history file, palloc'ed. Timeline 1 has an empty one.
const char *fetch_upstream_history(WalReceiverConn *conn, TimeLineID primary_timeline);

// Ends the walreceiver if this server's WAL is not in that history (I4).
void refuse_if_diverged(TimeLineID primary_timeline, const char *history);

// Writes the history files of all timelines up to the primary's that are missing in pg_wal.
void install_upstream_history(TimeLineID primary_timeline, const char *history);

} // namespace pg_ha
