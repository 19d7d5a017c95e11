// SPDX-License-Identifier: PostgreSQL
//
// Keeps segments of timelines that are not in this server's history out of the archive. See stray_segments.cpp.
#pragma once

#include "core/configuration.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// For the postmaster before recovery: all timelines that are not listed. May raise.
void discard_segments_outside(const History &history);

// The timelines whose numbers lie between a parent and its child. May raise.
void discard_segments_between(TimeLineID parent, TimeLineID child);

} // namespace pg_ha
