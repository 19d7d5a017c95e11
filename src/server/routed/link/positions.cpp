// SPDX-License-Identifier: PostgreSQL
#include "positions.hpp"

#include "link.hpp"
#include "session/fence.hpp"
#include "shared/sessions.hpp"
#include "upgrade_notes.hpp"

extern "C" {
#include "access/xlogrecovery.h"
#include "replication/logicalworker.h"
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

routing::Position reported_position;
routing::Seen reported_as_seen;
bool has_unpublished_commit = false;

void begin_commit() {
    if (session_table != nullptr && !std::exchange(has_unpublished_commit, true))
        pg_atomic_fetch_add_u32(&session_table->unpublished_commits, 1);
}

// On a primary: a position at or after each commit that a client can know of, even with synchronous_commit = off.
// The flushed WAL can end with a page, inside a record of an open transaction. No standby can replay up to there.
routing::Position visible_position() {
    routing::Position position = current_position();
    const bool has_all_commits = pg_atomic_read_u32(&session_table->unpublished_commits) == 0;
    pg_read_barrier();
    const uint64 newest = pg_atomic_read_u64(&session_table->newest_commit);
    if (position.lsn % XLOG_BLCKSZ == 0 && has_all_commits)
        position.lsn = newest != 0 ? newest : std::max(GetXLogReplayRecPtr(nullptr), GetRedoRecPtr());
    position.lsn = std::max<uint64>(position.lsn, newest);
    return position;
}

routing::Position commit_position(XLogRecPtr end, bool flushed) {
    routing::Position position = position_on(GetWALInsertionTimeLine(), end);
    position.server_start = flushed ? 0 : session_table->server_start;
    return position;
}

} // namespace

// A commit without WAL of its own, as on an unlogged table, changes nothing on a standby and is flushed late.
[[gnu::hot]] void publish_commit(XactEvent event) {
    // An apply worker also commits prepared transactions.
    if (event == XACT_EVENT_PRE_COMMIT && XactLastRecEnd != InvalidXLogRecPtr &&
        (TransactionIdIsValid(GetTopTransactionIdIfAny()) || IsLogicalWorker()))
        begin_commit();
    if ((event != XACT_EVENT_COMMIT && event != XACT_EVENT_ABORT) || !std::exchange(has_unpublished_commit, false))
        return;
    uint64 newest = pg_atomic_read_u64(&session_table->newest_commit);
    while (event == XACT_EVENT_COMMIT && newest < XactLastCommitEnd &&
           !pg_atomic_compare_exchange_u64(&session_table->newest_commit, &newest, XactLastCommitEnd)) {
    }
    pg_atomic_fetch_sub_u32(&session_table->unpublished_commits, 1);
}

[[gnu::hot]] void publish_prepared_commit(UtilityCall &call) {
    if (const Node *statement = call.planned->utilityStmt;
        IsA(statement, TransactionStmt) &&
        reinterpret_cast<const TransactionStmt *>(statement)->kind == TRANS_STMT_COMMIT_PREPARED)
        begin_commit();
    call.proceed();
}

routing::Position current_position() {
    TimeLineID timeline = 0;
    const XLogRecPtr lsn = RecoveryInProgress() ? GetXLogReplayRecPtr(&timeline) : GetFlushRecPtr(&timeline);
    return position_on(timeline, lsn);
}

Place place_of(const routing::Position &position) {
    if (position.timeline == 0)
        return Place::here;
    const routing::Position now = current_position();
    if (position.server_start != 0 && position.timeline == now.timeline)
        return position.server_start == session_table->server_start || was_stopped_by_upgrade(position.server_start)
                   ? Place::here
                   : Place::nowhere;
    const Token token = {position.timeline, position.timeline_start, 0, position.lsn};
    return place_of(&token, now.timeline, now.lsn);
}

// The lease is checked second, so no other primary can have had a commit when the position was read.
void report_seen() {
    if (routed.request.read_only ||
        !(routed.request.reports_seen || routed.request.splitting == routing::Splitting::primary))
        return;
    const routing::Seen now = {visible_position(), lease_holds()};
    if (std::exchange(reported_as_seen, now) != now)
        send_to_router(now);
}

void report_position(const routing::Position &position) {
    if (std::exchange(reported_position, position) != position)
        send_to_router(routing::Reached{position});
}

void report_positions() {
    if (routed.request.read_only)
        report_position(current_position());
    else if (const LastCommit commit = fence_last_commit(); commit.end > reported_position.lsn)
        report_position(commit_position(commit.end, commit.flushed));
    report_seen();
}

} // namespace pg_ha
