// SPDX-License-Identifier: PostgreSQL
#include "link.hpp"

#include "answer.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "common/hashfn.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
}

namespace pg_ha {

RoutedSession routed;
const PQcommMethods *plain_methods = nullptr;

bool RoutedSession::reports() const { return active && !am_walsender; }

bool wants_replay() {
    return guc_replay_transactions != replay_off && guc_repeat_requests &&
           (guc_replay_transactions != replay_finish || routed.has(routing::finishes_transactions));
}

int put_plain(char type, std::string_view body) {
    note_message_sent(type, body);
    return plain_methods->putmessage(type, body.data(), body.size());
}

Buffer new_buffer() {
    Buffer buffer{};
    initStringInfo(&buffer.bytes);
    return buffer;
}

Buffer *emptied(Buffer *buffer) {
    if (buffer->bytes.data == nullptr) {
        MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
        *buffer = new_buffer();
        MemoryContextSwitchTo(caller);
    }
    resetStringInfo(&buffer->bytes);
    return buffer;
}

std::string_view receive_from_router(std::size_t bytes_max, char type) {
    Buffer body = new_buffer();
    pq_startmsgread();
    const int received = pq_getbyte();
    if (received != EOF && received != type)
        reject_router_message();
    if (received == EOF || pq_getmessage(&body.bytes, static_cast<int>(bytes_max)) == EOF)
        proc_exit(0);
    return body.view();
}

int peek_at_next_message() {
    if (pq_buffer_remaining_data() <= 0)
        return EOF;
    pq_startmsgread();
    const int type = pq_peekbyte();
    pq_endmsgread();
    return type;
}

// PostgreSQL calls no hook while a session is idle, so this is its own wait with a timeout. It discards a pending
// cancel when it reads the next request.
bool router_is_silent_until(TimestampTz end) {
    bool has_input = pq_flush() != 0 || peek_at_next_message() != EOF ||
                     (MyProcPort->ssl_in_use && SSL_has_pending(MyProcPort->ssl) == 1);
    for (long left_ms = 0; (left_ms = TimestampDifferenceMilliseconds(GetCurrentTimestamp(), end)) > 0;) {
        if (has_input)
            return false;
        ResetLatch(MyLatch);
        without_errors([] { CHECK_FOR_INTERRUPTS(); });
        ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, nullptr);
        WaitEvent event = {};
        has_input = WaitEventSetWait(FeBeWaitSet, left_ms, &event, 1, WAIT_EVENT_CLIENT_READ) > 0 &&
                    event.events != WL_LATCH_SET;
    }
    return true;
}

void reject_router_message() {
    ereport(FATAL, (errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("invalid message from pg_ha_router"),
                    errhint("If the router is of a later release, install that release on this server too.")));
}

char *c_string(std::string_view text) { return text.empty() ? pstrdup("") : pnstrdup(text.data(), text.size()); }

uint64 hash_of_text(std::string_view text, uint64 seed) {
    return hash_bytes_extended(reinterpret_cast<const uint8 *>(text.data()), static_cast<int>(text.size()), seed);
}

void ensure_transaction() {
    if (IsTransactionState())
        return;
    SetCurrentStatementStartTimestamp();
    StartTransactionCommand();
}

} // namespace pg_ha
