// SPDX-License-Identifier: PostgreSQL
//
// The walreceiver's part of a WAL relay: it appends another standby's WAL to the local WAL.
#pragma once

namespace pg_ha {

// While the walreceiver waits for a primary. True if it has written WAL; it must then exit, so that recovery reads
// pg_wal again. May ereport(ERROR).
bool append_relayed_wal();

// When the walreceiver exits.
void release_relay_mailbox();

} // namespace pg_ha
