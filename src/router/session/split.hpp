// SPDX-License-Identifier: PostgreSQL
//
// What a session on the split port has beyond an ordinary one. session_split.cpp has the rules.
#pragma once

#include "reader.hpp"
#include "transcript.hpp"

namespace pg_ha::router {

struct Split {
    std::optional<Reader> reader;
    bool wants_reader = false;
    bool leaves_reader = false; // after its transaction
    routing::Position seen;     // on any reader

    StatementNames outdated;         // on the primary's backend
    bool primary_seems_idle = false; // the reader has answered since the primary last did

    std::set<std::size_t> declined; // keys of requests, see RequestShape
    std::size_t skips = 0;

    // Of the reader's transaction.
    Transcript transcript;
    std::size_t key = 0;              // of its first request
    bool has_more_statements = false; // outside a read-only block, so a write may follow the current one

    // Of an answer that the primary can no longer replace.
    bool was_declined = false;
    bool has_failed = false;
};

} // namespace pg_ha::router
