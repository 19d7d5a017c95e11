// SPDX-License-Identifier: PostgreSQL
//
// The connection to the router, and what all parts know of the session and its current request.
#pragma once

#include "routing/messages.hpp"
#include "shared/compat_statements.hpp"
#include "shared/hook_arguments.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
}

#include <utility>

namespace pg_ha {

struct RoutedSession {
    bool active = false;    // the connection is a router's
    bool proven = false;    // which has proved its key
    bool logged_in = false; // the first ReadyForQuery has been sent
    routing::Request request{};
    routing::Capabilities capabilities = 0; // of the router
    std::string_view answer_key{};
    const char *router_address = "";
    uint64 ready_count = 0;            // ReadyForQuery messages so far, which is the number of the current request
    bool has_committed = false;        // in that request
    bool has_external_effects = false; // and has marked them, since the session was last idle

    bool has(routing::Capabilities capability) const { return (capabilities & capability) != 0; }
    bool is_pooled() const { return request.pooled; }
    bool reports() const; // it is no replication connection
};
extern RoutedSession routed;

// True if the session's settings ask for transaction replay, and its router supports that.
bool wants_replay();

// A sink for routing::encode().
struct Buffer {
    StringInfoData bytes;
    void append(const char *data, std::size_t size) {
        if (size >= static_cast<std::size_t>(bytes.maxlen - bytes.len))
            enlargeStringInfo(&bytes, static_cast<int>(size));
        memcpy(bytes.data + bytes.len, data, size);
        bytes.len += static_cast<int>(size);
        bytes.data[bytes.len] = '\0';
    }
    std::string_view view() const { return {bytes.data, static_cast<std::size_t>(bytes.len)}; }
};
Buffer new_buffer(); // in the current memory context

// Returns the buffer, empty and in memory that lasts for the session.
Buffer *emptied(Buffer *buffer);

// PostgreSQL's own methods, and a message through them that counts as a part of the answer.
extern const PQcommMethods *plain_methods;
int put_plain(char type, std::string_view body);

template <class Message> void send_to_router(const Message &message) {
    Buffer body = new_buffer();
    routing::encode_message(body, message);
    (void)put_plain(routing::message_type, body.view());
    pfree(body.bytes.data);
}

// The body of the router's next message, in the current memory context. Exits if the router has disconnected.
std::string_view receive_from_router(std::size_t bytes_max, char type = routing::message_type);
[[noreturn]] void reject_router_message();

// Returns its type, or EOF if PostgreSQL has not received it yet.
int peek_at_next_message();

// Flushes, and returns false if a message arrives before that time.
bool router_is_silent_until(TimestampTz end);

// For a change that must not stay half done: no cancel interrupts it, and any error ends the backend.
template <class Change> void without_errors(Change change) {
    const bool exits_on_error = std::exchange(ExitOnAnyError, true);
    QueryCancelHoldoffCount = QueryCancelHoldoffCount + 1;
    change();
    QueryCancelHoldoffCount = QueryCancelHoldoffCount - 1;
    ExitOnAnyError = exits_on_error;
}

char *c_string(std::string_view text);
uint64 hash_of_text(std::string_view text, uint64 seed);

// Outside the client's transactions. Its request may have been answered, so a cancel must not raise an error here.
template <class Check> void in_own_transaction(Check check) {
    MemoryContext caller = CurrentMemoryContext;
    const bool had_committed = routed.has_committed;
    InterruptHoldoffCount = InterruptHoldoffCount + 1; // HOLD_INTERRUPTS(), which C++20 deprecates
    StartTransactionCommand();
    check();
    CommitTransactionCommand();
    InterruptHoldoffCount = InterruptHoldoffCount - 1;
    routed.has_committed = had_committed;
    MemoryContextSwitchTo(caller);
}

// During an Attach, which commits at its end. Most need no catalog, and so no transaction.
void ensure_transaction();

// Returns a hash table whose entries begin with their key.
template <class Entry, class Key> HTAB *new_table(const char *name, MemoryContext parent = TopMemoryContext) {
    HASHCTL options = {};
    options.keysize = sizeof(Key);
    options.entrysize = sizeof(Entry);
    options.hcxt = parent;
    return hash_create(name, 16, &options, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

} // namespace pg_ha
