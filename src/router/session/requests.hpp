// SPDX-License-Identifier: PostgreSQL
//
// The requests of a client that have no answer yet. A request is all messages up to a Sync, a Query or a FunctionCall,
// and its answer ends with ReadyForQuery. Where that pairing is in doubt, tracking stops: a request that is
// wrongly taken for unanswered could be sent twice.
#pragma once

#include "router/protocol/wire.hpp"

#include <deque>
#include <list>

namespace pg_ha::router {

// A Parse or a Close, which takes effect when the server confirms it.
struct StatementChange {
    bool concerns_statement = true; // not a portal
    std::string name{};
    std::string parse_message{};
};

struct Request {
    std::string bytes;
    bool kept = true;      // `bytes` has all of it
    bool closed = false;   // its last message has arrived
    bool simple = false;   // that is a Query or a FunctionCall
    bool extended = false; // it has messages after whose failure the server skips to a Sync
    bool runs = false;     // it has a Bind or an Execute
    bool copy_ended = false;
    bool sync_was_ignored = false;
    std::uint32_t replies_due = 0; // one for each Parse, Bind, Describe, Execute and Close
    std::list<StatementChange> changes;
};

class Requests {
public:
    static constexpr std::size_t kept_bytes_max = std::size_t{1024} * 1024;
    static constexpr std::size_t count_max = 16384;

    // Without `was_sent`, the piece is always kept.
    void add(const Piece &piece, bool was_sent);

    // From the server's answers.
    void answered();
    void copy_in_started();
    void failed();
    void end_copy() { copying_in_ = false; }
    std::optional<StatementChange> confirm_change();
    void forget_answered_start(); // of the first request, which is open

    void lose_track();
    bool is_tracked() const { return tracked_; }

    const std::deque<Request> &queue() const { return queue_; }
    std::size_t kept_bytes() const { return kept_bytes_; }
    bool all_are_kept() const;

private:
    void begin_message(const Piece &piece);
    void note_change(const Piece &piece);
    void discard_bytes(Request &request);

    std::deque<Request> queue_;
    std::size_t kept_bytes_ = 0;
    std::size_t change_bytes_ = 0;
    bool copying_in_ = false;
    bool tracked_ = true;
};

} // namespace pg_ha::router
