// SPDX-License-Identifier: PostgreSQL
//
// The states of a session, and the changes between them. docs/architecture.md has a diagram.
#pragma once

#include <cstdint>
#include <string_view>

namespace pg_ha::router {

enum class State : std::uint8_t {
    logging_in,

    // No backend gets the client's messages as they come, and the session has no request, or no backend for its
    // request, or a backend that still lacks the session's state or WAL.
    idle,
    waiting,
    attaching,

    // The main backend has all unanswered requests, and gets the client's further messages as they come.
    forwarding,

    // On the split port: a transaction begins whose backend is yet to be chosen, or it runs on the standby.
    routing,
    reading,

    // A backend was lost with unanswered requests. The next one must find out whether they have committed.
    resolving,

    // The open transaction has lost its backend, and runs again on the next one.
    replaying,

    ended,
};

std::string_view name_of(State state);
bool may_change(State from, State to);

} // namespace pg_ha::router
