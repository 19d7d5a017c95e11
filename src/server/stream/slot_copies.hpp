// SPDX-License-Identifier: PostgreSQL
//
// A standby's copies of the primary's logical slots, from PostgreSQL 17 on. See slot_copies.cpp.
#pragma once

namespace pg_ha {

inline constexpr char copier_application_name[] = "pg_ha_slots";

void slot_copies_install(); // from _PG_init

// False for a standby that is delayed, or that no election would promote.
bool makes_slot_copies();

// In the subscribers worker. The first returns how long to wait, in milliseconds.
long copy_slots();
// On a primary. `problem` takes the place of a standby's problem in the status.
void stop_copying_slots(const char *problem);

} // namespace pg_ha
