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

// The redo position of the last completed checkpoint or restartpoint.
XLogRecPtr checkpoint_redo();

// The redo position and the end of the last checkpoint record that recovery has replayed since this start, or 0.
XLogRecPtr replayed_checkpoint_redo();
XLogRecPtr replayed_checkpoint_end();

// On a standby: true if the last checkpoint is a shutdown checkpoint, whose record ends here.
bool is_end_of_shutdown_checkpoint(XLogRecPtr end);

// True while that record has no completed restartpoint.
bool lacks_restartpoint();

// On a primary: true if a checkpoint that follows one at `redo` would have little to write and to sync.
bool checkpoint_is_cheap(XLogRecPtr redo = checkpoint_redo());

// On a standby: requests the restartpoint that it lacks, at full speed, and only once. Does not wait.
void hurry_restartpoint();

// pg_rewind reads this server's files, so it needs a completed checkpoint on this server's timeline. Does not wait.
void hurry_checkpoint_for_rewind();

// Records that recovery has stopped at `end`, as a clean shutdown of a standby does. pg_rewind then needs no crash
// recovery. Does nothing unless that is true of the data files. The caller must end the server next.
void mark_shut_down_in_recovery(XLogRecPtr end);

} // namespace pg_ha
