// SPDX-License-Identifier: PostgreSQL
//
// What a switchover waits for while clients still write. No wait is a condition of the switchover, because a disk that
// hangs is a reason for one. A wait raises an error only for an interrupt.
#pragma once

namespace pg_ha {

// The primary's checkpoint shortens its restart as a standby. The successor then needs a restartpoint at that
// checkpoint, or it would hurry its first checkpoint while it serves the clients (manager/first_checkpoint.cpp).
// Returns true if the successor has finished a restartpoint for this call.
bool checkpoint_before_switchover(const char *successor);

// Waits for the successor's copies of logical slots that are under way. Returns true if this server has such slots.
bool copy_slots_before_switchover(const char *successor);

// The logical slots of which the successor has no finished copy, separated by commas.
const char *slots_missing_on(const char *successor);

// If there are any, raises a warning or, with pg_ha.refuse_slot_loss, an error.
void report_lost_slots(const char *names);

} // namespace pg_ha
