// SPDX-License-Identifier: PostgreSQL
#include "positions.hpp"

#include "shared/sessions.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
}

namespace pg_ha {

namespace {

// The start of a timeline comes from its history file, so the last one is cached.
routing::Position position_on(TimeLineID timeline, XLogRecPtr lsn) {
    static routing::Position cached;
    if (cached.timeline != timeline)
        cached = {timeline, begin_of(timeline)};
    return {timeline, cached.timeline_start, lsn};
}

} // namespace

routing::Position current_position() {
    TimeLineID timeline = 0;
    const XLogRecPtr lsn = RecoveryInProgress() ? GetXLogReplayRecPtr(&timeline) : GetFlushRecPtr(&timeline);
    return position_on(timeline, lsn);
}

routing::Position commit_position(XLogRecPtr end, bool flushed) {
    routing::Position position = position_on(GetWALInsertionTimeLine(), end);
    position.server_start = flushed ? 0 : session_table->server_start;
    return position;
}

Place place_of(const routing::Position &position) {
    if (position.timeline == 0)
        return Place::here;
    const routing::Position now = current_position();
    if (position.server_start != 0 && position.timeline == now.timeline)
        return position.server_start == session_table->server_start ? Place::here : Place::nowhere;
    const Token token = {position.timeline, position.timeline_start, 0, position.lsn};
    return place_of(&token, now.timeline, now.lsn);
}

} // namespace pg_ha
