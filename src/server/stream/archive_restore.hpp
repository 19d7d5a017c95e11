// SPDX-License-Identifier: PostgreSQL
//
// Restores WAL segments from the archive for a member's recovery. See archive_restore.cpp.
#pragma once

namespace pg_ha {

// A walreceiver that has not connected yet. True: a segment was restored, and recovery has to read pg_wal again.
// `can_stream`: true while there is a primary to connect to. May ereport(ERROR).
bool restore_from_archive(bool (*can_stream)());

// A walreceiver, when it exits: ends a restore_command that is still running.
void cancel_restore();

} // namespace pg_ha
