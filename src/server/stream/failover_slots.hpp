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

// For hooks.cpp.
void watch_logical_stream();
void before_slot_function(Oid function);
void announce_slot_changes(); // at the end of a transaction

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_subscribers_main(Datum argument);
