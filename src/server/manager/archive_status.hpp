// SPDX-License-Identifier: PostgreSQL
//
// The marks by which PostgreSQL's archiver knows what it has to copy: pg_wal/archive_status.
#pragma once

#include "core/configuration.hpp"

#include <string>
#include <vector>

namespace pg_ha {

// A WAL file.  With neither mark it is one that PostgreSQL will have archived before it removes it.
struct Segment {
    std::uint64_t number;
    Timeline timeline;
    std::string name;
    bool done, ready;
};

std::uint64_t segment_of(Lsn lsn);

// The WAL files of this history that are whole, oldest first, up to the last that PostgreSQL has meant for the archive:
// after it come the one that is being written, and those that wait to be written.
std::vector<Segment> segments_of(const History &history);
// Up to where the archive has everything, if each mark is true.  Timeline none: nothing can be said.
Position archived_by(const std::vector<Segment> &segments, Timeline timeline);

void mark_done(Segment &segment);
void mark_done_before(Timeline current); // each segment of an earlier timeline, unless it is ready
void mark_ready(Segment &segment);
void mark_neither(Segment &segment); // the archiver goes on with the next
void make_marks_durable();

} // namespace pg_ha
