// SPDX-License-Identifier: PostgreSQL
//
// The WAL watermark: how much WAL this member has acknowledged or reported. See watermark.cpp.
#pragma once

#include "shmem.hpp"

namespace pg_ha {

// Postmaster, before recovery: reads the file into shared memory.
void watermark_load();

// Runs `change` on the state in shared memory, under its spinlock, so it must be short and call nothing.
template <class Change> void change_wal_state(Change change) {
    SpinLockAcquire(&shared->wal_state_lock);
    change(shared->wal_state);
    SpinLockRelease(&shared->wal_state_lock);
}

WalState wal_state();

// Raises the watermark in shared memory only, so the node worker may call it.
void watermark_raise(WalPosition flushed, bool as_primary);

// Walreceiver: writes the watermark to its file if it has changed. Waits for the disk of pg_wal, raises no error.
void watermark_store();

// A session, before it acknowledges a commit that ends at `end`. Like watermark_store(), but commits that were
// flushed together share one write. `replicated`: a standby has confirmed the commit.
void watermark_cover_commit(XLogRecPtr end, bool replicated);

// Where replay stands. The LSN is 0 until recovery has read its first checkpoint.
WalPosition replay_position();

} // namespace pg_ha
