// SPDX-License-Identifier: PostgreSQL
//
// Keeps a promotion from renaming the last segment of the old timeline to .partial. See last_segment.cpp.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// Call this before a promotion that leaves the timeline at `end`.
void keep_last_segment_name(TimeLineID timeline, XLogRecPtr end);

// Undoes keep_last_segment_name() for a timeline that continues after all. May raise.
void forget_kept_segment_names(TimeLineID timeline);

} // namespace pg_ha
