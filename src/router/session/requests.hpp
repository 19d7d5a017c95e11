// SPDX-License-Identifier: PostgreSQL
//
// The requests of a client that have no answer yet. A request is all messages up to a Sync, a Query or a FunctionCall,
// and its answer ends with ReadyForQuery. Where that pairing is in doubt, tracking stops: a request that is
// wrongly taken for unanswered could be sent twice.
#pragma once

#include "router/protocol/wire.hpp"

#include <array>
#include <deque>
#include <list>

namespace pg_ha::router {

// A Parse or a Close, which takes effect when the server confirms it.
struct StatementChange {
    bool concerns_statement = true; // not a portal
    std::string name{};
    std::string parse_message{};
    std::uint32_t parse_number = 0; // among the request's replies, from 1; 0: it is a Close
};

struct Request {
    std::string bytes;
    bool kept = true;    // `bytes` has all of it
    bool closed = false; // its last message has arrived
    bool simple = false; // that is a Query or a FunctionCall
    bool is_query = false;
    bool is_skipped = false; // it has failed, and the server ignores all up to a Sync
    bool runs = false;       // it has a Bind or an Execute
    bool copy_ended = false;
    std::uint32_t syncs_in_copy = 0;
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
    void failed(std::uint32_t replies); // after that many replies to the first request

    // A COPY that has failed may not have read the Syncs that it would have ignored. The server then answers them
    // before anything else. take_spare_ready() returns true if a ReadyForQuery that comes alone is such an answer.
    bool may_get_spare_ready() const { return spare_readies_ > 0; }
    bool take_spare_ready();
    void expect_no_spare_ready() { spare_readies_ = 0; }

    void end_copy() { copying_in_ = false; }
    std::optional<StatementChange> confirm_change();
    void forget_answered_start(); // of the first request, which is open
    void drop_first();

    void lose_track();
    bool is_tracked() const { return tracked_; }

    const std::deque<Request> &queue() const { return queue_; }
    std::size_t kept_bytes() const { return kept_bytes_; }
    bool all_are_kept() const;

private:
    void begin_message(const Piece &piece);
    void note_change(const Piece &piece);
    std::size_t &total_of(const StatementChange &change) { return change_bytes_[change.name.empty() ? 1 : 0]; }
    void discard_bytes(Request &request);
    void skip_to_sync();
    void release_request(Request &request);

    std::deque<Request> queue_;
    std::size_t kept_bytes_ = 0;
    std::array<std::size_t, 2> change_bytes_{}; // of the changes with a name, and of the others
    std::uint32_t spare_readies_ = 0;
    bool copying_in_ = false;
    bool tracked_ = true;
};

} // namespace pg_ha::router
