// SPDX-License-Identifier: PostgreSQL
//
// What a session on the split port has beyond an ordinary one. session_split.cpp has the rules.
#pragma once

#include "routing/messages.hpp"

#include <optional>
#include <set>

namespace pg_ha::router {

// A request on its way through the reader, which is the session's backend on a standby.
struct Read {
    enum class Stage { unstarted, needs_position, needs_wal, sent };
    Stage stage = Stage::unstarted;

    // The standby must have replayed this far.
    routing::Position required{};

    // The standby has not, so its answer counts only if it merely ends the transaction.
    bool is_stale = false;

    // A later part of the request may need the primary.
    bool has_more_statements = false;
    bool may_decline = false;

    // Of an answer that the primary can no longer replace.
    bool was_declined = false;
    bool has_failed = false;
};

struct Split {
    bool wants_reader = false;
    bool leaves_reader = false; // after its transaction

    // The reader has answered since the primary last did.
    bool primary_seems_idle = false;

    // The main backend has been asked for the primary's position, or has answered.
    bool asks_position = false;
    std::optional<routing::Position> primary_position;

    // The keys of requests, see RequestShape.
    std::set<std::size_t> declined;
    std::size_t skips = 0;

    Read read;
    std::uint64_t reads = 0;

    // Of the reader's transaction.
    routing::ReadTransaction block;
    std::size_t key = 0; // of its first request
    bool was_given_up = false;
};

} // namespace pg_ha::router
