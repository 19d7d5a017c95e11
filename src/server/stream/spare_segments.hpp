// SPDX-License-Identifier: PostgreSQL
//
// The segments that a server has in store go with it to a new timeline: spare_segments.cpp.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// For hooks.cpp.
void segments_at_start_of_replay();
void segments_at_end_of_replay();

// Only where no other process writes WAL here.  PANICs if pg_wal cannot be flushed, as PostgreSQL does.
void keep_spare_segments(TimeLineID left, TimeLineID begun, XLogRecPtr fork);

} // namespace pg_ha
