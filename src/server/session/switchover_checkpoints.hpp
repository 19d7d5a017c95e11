// SPDX-License-Identifier: PostgreSQL
//
// The checkpoints before a switchover. The primary's checkpoint shortens its restart as a standby. The successor then
// needs a restartpoint at that checkpoint, or it would hurry its first checkpoint while it serves the clients
// (manager/first_checkpoint.cpp).
//
// Neither is a condition of the switchover, because a disk that hangs is a reason for one.
#pragma once

namespace pg_ha {

// Returns true if the successor has finished a restartpoint for this call. Raises an error only for an interrupt.
bool checkpoint_before_switchover(const char *successor);

} // namespace pg_ha
