// SPDX-License-Identifier: PostgreSQL
//
// The segment in which a timeline begins, made of what lies here already: fork_segment.cpp.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

void drop_fork_copy(); // one that was interrupted

// Before WAL of this timeline is streamed from `start` on: the part before its fork is here, under its name.  So are the spare
// segments.  May ereport(ERROR).
void make_fork_segments(TimeLineID timeline, XLogRecPtr start);

// A segment is written from its start, so one that has this page has all before it.
bool has_page(TimeLineID timeline, XLogRecPtr page);

// Where a stream of this timeline can begin instead of at the start of this segment, because all before it lies here.
XLogRecPtr resume_point(TimeLineID timeline, XLogRecPtr segment_start);

} // namespace pg_ha
