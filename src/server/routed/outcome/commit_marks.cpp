// SPDX-License-Identifier: PostgreSQL
#include "commit_marks.hpp"

#include "routed/link/answer.hpp"
#include "routed/link/upgrade_notes.hpp"
#include "routed/state/transaction_locks.hpp"
#include "routing/commit_mark.hpp"
#include "session/outcome.hpp"
#include "session/wal_notes.hpp"

namespace pg_ha {

namespace {

using routing::CommitMark;

// The mark must not turn a transaction without WAL, such as one on unlogged tables, into one that waits for a flush.
XLogRecPtr write_mark(const CommitMark &mark) {
    Buffer payload = new_buffer();
    routing::encode_fields(payload, mark);
    const XLogRecPtr end = write_note(payload.view());
    pfree(payload.bytes.data);
    return end;
}

void insert_mark(CommitMark mark) {
    mark.connection = routed.request.connection;
    mark.request = routed.ready_count;
    note_marked_request(mark.request);
    (void)write_mark(mark);
}

} // namespace

void mark_commit(bool changes_session) {
    insert_mark(
        {.xid = U64FromFullTransactionId(GetTopFullTransactionId()), .answer = unsent_end_of_answer(changes_session)});
}

void mark_two_phase() { insert_mark({.kind = CommitMark::Kind::two_phase}); }

uint64 mark_claim_of_keys(const routing::ConnectionId &connection) {
    (void)GetCurrentTransactionId(); // in the record's header, so that no later primary uses the ID again
    const uint64 xid = U64FromFullTransactionId(GetTopFullTransactionId());
    XLogFlush(write_mark({.connection = connection, .request = PG_UINT64_MAX, .xid = xid}));
    return xid;
}

// The message covers a server that crashes, and the mark a host that loses its network.
void mark_external_effects() {
    note_unrepeatable_request();
    if (routed.has_external_effects)
        return;
    if (!routed.request.read_only) {
        insert_mark({.kind = CommitMark::Kind::external_effects});
        confirm_wal_with_quorum(ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    }
    send_to_router(routing::ExternalEffects{});
    pq_flush();
    routed.has_external_effects = true;
}

} // namespace pg_ha
