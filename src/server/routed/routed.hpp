// SPDX-License-Identifier: PostgreSQL
//
// A backend whose client is pg_ha_router. The router carries messages, and the backend reports what only it knows: the
// session's state, its commits, and why it fails. The fence applies as in any session, so safety never depends on it.
//
// No object in this folder has a destructor outside run_cpp(), so an ERROR may leave from anywhere.
#pragma once

#include "routing/messages.hpp"

extern "C" {
#include "postgres.h"
#include "lib/stringinfo.h"
}

namespace pg_ha {

void routed_install(); // from _PG_init

struct RoutedSession {
    bool active = false;    // the connection is a router's
    bool proven = false;    // which has proved its key
    bool logged_in = false; // the first ReadyForQuery has been sent
    routing::Request request{};
    routing::Capabilities capabilities = 0; // of the router
    std::string_view answer_key{};
    const char *router_address = "";
    uint64 ready_count = 0; // ReadyForQuery messages so far, which is the number of the current request

    bool has(routing::Capabilities capability) const { return (capabilities & capability) != 0; }
    bool attaches() const { return has(routing::attaches); }
    bool is_pooled() const { return attaches() && request.pooled; }
    bool stores_statements() const { return is_pooled() && has(routing::stores_statements); }
    bool reports() const; // it is no replication connection
};
extern RoutedSession routed;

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
Buffer new_lasting_buffer();

void send_body_to_router(std::string_view body);

template <class Message> void send_to_router(const Message &message) {
    Buffer body = new_buffer();
    routing::encode_message(body, message);
    send_body_to_router(body.view());
    pfree(body.bytes.data);
}

// The body of the router's next message, in the current memory context. Exits if the router has disconnected.
std::string_view receive_from_router(std::size_t bytes_max, char type = routing::message_type);
[[noreturn]] void reject_router_message();

// For a change that must not stay half done: no cancel interrupts it, and any error ends the backend.
void without_errors(void (*change)());

char *c_string(std::string_view text);

} // namespace pg_ha
