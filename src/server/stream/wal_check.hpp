// SPDX-License-Identifier: PostgreSQL
//
// Compares the WAL that recovery can read with the WAL that this member has claimed. See wal_check.cpp.
#pragma once

#include "shared/shmem.hpp"

namespace pg_ha {

// For hooks.cpp.
void check_end_of_replay();

// A walreceiver, when it starts.
void check_local_wal();

// A walreceiver that is about to follow the primary for which the gate is open.
void forget_later_timelines();

// A walreceiver, before it requests a stream for which recovery has asked from `requested` on.
void note_stream_start(WalPosition requested);

// A walreceiver, before it sends this flush position to the primary.
void note_acknowledgement(WalPosition flushed);

// A walreceiver, when it exits.
void forget_unreplayed_stream();

// Before a stream, for the segments from where it begins to the one that recovery waits for.
void extend_truncated_segments(TimeLineID timeline, XLogRecPtr first, XLogRecPtr last);

// Postmaster, before a standby starts.
void set_aside_damaged_fork_segments();

// Postmaster: true if the WAL of a server that crashed as a primary ends before its watermark.
bool crashed_with_damaged_wal();

} // namespace pg_ha
