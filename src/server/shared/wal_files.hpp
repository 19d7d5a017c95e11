// SPDX-License-Identifier: PostgreSQL
//
// Questions about the segments in pg_wal. An unreadable file counts as missing WAL.
#pragma once

#include "shmem.hpp"

namespace pg_ha {

// Reads bytes that lie within one segment. False unless all of them were read.
bool read_wal_file(WalPosition at, void *into, size_t size);

// True if recovery, which has read all it can up to `replayed`, has every complete record before `upto`.
bool replay_is_complete(WalPosition replayed, WalPosition upto);

struct ValidWal {
    XLogRecPtr end;        // of the last valid record
    WalPosition last_page; // that was read, with the timeline of its file
};

// Reads and verifies records from `start` on, without replaying them, until it passes `upto` or fails.
// May ereport(ERROR).
ValidWal scan_wal(XLogRecPtr start, WalPosition upto);

// The end of the flushed record that begins at `start` on this primary. It is UINT64_MAX if it cannot be read.
XLogRecPtr end_of_record(XLogRecPtr start);

// The end of the last record that this primary has inserted, flushed or not.
XLogRecPtr end_of_last_record();

// Takes the result of open(). If it returns false, errno says why open() or fsync() has failed.
bool sync_and_close(int fd);

// Returns the number of bytes read, or -1 with errno set.
ssize_t read_start_of(const char *path, void *into, size_t size);

} // namespace pg_ha
