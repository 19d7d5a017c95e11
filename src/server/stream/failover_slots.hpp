// SPDX-License-Identifier: PostgreSQL
//
// Logical slots that survive a failover, from PostgreSQL 17 on.  See failover_slots.cpp.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// On the primary it stands where the quorum has flushed everything.
inline constexpr char confirmed_slot[] = "pg_ha_confirmed";

void failover_slots_install();   // from _PG_init, before the workers are registered
bool failover_slots_possible();  // on this version, with these settings
void failover_slots_of_member(); // before recovery
bool slots_are_copied();         // sync_replication_slots is on here, and works
void watch_slot_copier();        // in PostgreSQL's worker that copies, before it connects

// For hooks.cpp.
void note_copy_ahead(const ErrorData *error);

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_subscribers_main(Datum argument);
