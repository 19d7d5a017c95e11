// SPDX-License-Identifier: PostgreSQL
//
// What a switchover waits for while clients still write. No wait is a condition of the switchover, because a disk that
// hangs is a reason for one. A wait raises an error only for an interrupt.
#pragma once

namespace pg_ha {

struct Reply;

// Waits while the successor of the `forecast` reads this server's working set (cache/warmer.hpp). If `may_choose`, an
// equal standby that is warm takes its place. Returns that successor, or null if no standby was reading.
const char *warm_before_switchover(const Reply &forecast, bool may_choose);

// The primary's checkpoint shortens its restart as a standby. The successor then needs a restartpoint at that
// checkpoint, or it would hurry its first checkpoint while it serves the clients (manager/first_checkpoint.cpp).
// Returns true if the successor has finished a restartpoint for this call.
bool checkpoint_before_switchover(const char *successor);

// Waits for the successor's copies of slots that are under way. Returns true if this server has slots of users.
bool copy_slots_before_switchover(const char *successor);

// Ends the streams of logical slots once their consumers have confirmed what they have, and lets no new one begin until
// resume_streams(). Then waits for the successor, so that it repeats no change.
void stop_streams(const char *successor);
void resume_streams();

// Waits briefly until the successor has seen the positions that this server's logical slots have now.
void wait_for_exact_copies(const char *successor);

// The slots of which the successor has no finished copy, separated by commas.
const char *slots_missing_on(const char *successor);

// If there are any, raises an error or, without pg_ha.refuse_slot_loss, a warning.
void report_lost_slots(const char *names);

} // namespace pg_ha
