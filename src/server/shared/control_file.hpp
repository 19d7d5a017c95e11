// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL's control file in shared memory, and the checkpoints that it does not show yet.
#pragma once

#include "hook_arguments.hpp"

extern "C" {
#include "postgres.h"
#include "catalog/pg_control.h"
}

namespace pg_ha {

// For hooks.cpp.
void find_control_file();
void note_checkpoints(XLogReaderState *record);

// A writer needs ControlFileLock. A reader of a single field does not.
ControlFileData *shared_control_file();

// The redo position of the last checkpoint record that recovery has replayed since this start, or 0.
XLogRecPtr replayed_checkpoint_redo();

// True if a checkpoint would have little to write and to sync.
bool checkpoint_is_cheap();

// Records that recovery has stopped at `end`, as a clean shutdown of a standby does. pg_rewind then needs no crash
// recovery. Does nothing unless that is true of the data files. The caller must end the server next.
void mark_shut_down_in_recovery(XLogRecPtr end);

} // namespace pg_ha
