// SPDX-License-Identifier: PostgreSQL
//
// What a logged-in client has asked and been told, and the state of its session that follows from that. It outlives
// each backend. An answer is held back until it is complete, so that a request whose backend fails has left no trace at
// the client. The state changes only with what the client receives.
#pragma once

#include "router/pool/backend.hpp"
#include "transcript.hpp"

namespace pg_ha::router {

class Conversation {
public:
    static constexpr std::size_t held_bytes_max = std::size_t{64} * 1024;

    Conversation(const StartupPacket &startup, ReplayTotals &totals);

    // For a session whose login no backend of this router has answered.
    void begin_with(SessionState state, const routing::Mobility &mobility);
    void note_first_parameters(std::string statuses) { parameters_ = std::move(statuses); }

    std::optional<Piece> read_client(std::string_view &bytes, std::size_t whole_bytes_max) {
        return client_frames_.next(bytes, whole_bytes_max);
    }
    void from_client(const Piece &piece, bool was_sent);
    void from_server(const Piece &piece);
    void take_report(std::string_view body); // a routing message
    bool holds_back(const Piece &piece) const;

    // The backend has the session's state. The client gets its notifications, and each ParameterStatus that is news.
    void note_attached(Backend &backend);
    void note_configuration(std::uint64_t hash) { mobility_.configuration = hash; }
    void note_reached(const routing::Position &position) { position_ = position; }
    void note_lost(const Backend &backend);

    // True if the only request has run nothing, lacks its Sync, and has all its replies or an error.
    bool is_answered_so_far() const;

    // The first also requires that no transaction block is open. After the second, no server has that request any more.
    // The client's Sync gets its answer as usual.
    bool has_unfinished_request() const { return !in_transaction() && is_answered_so_far(); }
    void end_unfinished_request();

    // ---- after the backend has failed; each concerns the first request ----

    // Sends the answer of a request that has committed. False, with nothing sent, if a part of it is missing.
    bool complete(const routing::AnswerEnd &end);

    // Answers with an error, and skips what the client has yet to send of the request.
    bool can_fail() const;
    void fail(const Error &error);

    bool can_resend() const { return !answer_.was_started && requests_.all_are_kept(); }
    void resend(Backend &backend); // all requests
    void discard_answer();         // what is held back of it

    // The client has a part of the answer, and a replay can find the place where the rest begins.
    bool can_continue_answer() const;
    void resend_later_requests(std::string &to_server) const;

    void flush();

    // ---- state ----

    bool is_skipping() const { return skipping_; } // the rest of a failed request, which no server may get
    bool has_bound_unnamed() const { return has_bound_unnamed_; } // since its Parse
    bool is_busy() const { return !requests_.queue().empty(); }
    bool in_transaction() const { return status_ != 'I'; }
    bool has_failed_block() const { return status_ == 'E'; }
    bool holds_transaction_locks() const { return in_transaction() && mobility_.holds_transaction_locks; }
    bool client_is_inside_message() const { return answer_.inside_message; }
    bool client_sends_message() const { return client_frames_.inside_message(); } // a part of it has arrived
    std::size_t memory_bytes() const {
        return state_.memory_bytes() + requests_.kept_bytes() + answer_.held.size() + answer_.notifications.size() +
               transcript_.bytes();
    }

    // A server of release 1.6 reports only the first pin, so temporary objects can hide advisory locks.
    bool may_hold_session_locks() const {
        return mobility_.pin == routing::Pin::advisory_locks || mobility_.pin == routing::Pin::temporary_objects;
    }

    const Requests &requests() const { return requests_; }
    const Framer &client_frames() const { return client_frames_; }
    const SessionState &state() const { return state_; }
    const routing::Mobility &mobility() const { return mobility_; }
    Transcript &transcript() { return transcript_; }
    std::string &to_client() { return to_client_; }
    bool has_output() const { return !to_client_.empty(); }

    // The session's last commit, or what a read-only session could see.
    const routing::Position &position() const { return position_; }

    // The last ParameterStatus of each name that the client has received.
    const std::string &parameters() const { return parameters_; }

private:
    struct Answer {
        std::string held{};
        std::uint32_t delivered = 0; // messages, counted as the backend does
        std::uint32_t replies = 0;   // see Request::replies_due
        bool held_has_result = false;
        std::string notifications{}; // that follow the held messages
        bool was_started = false;    // the client has received a part of it
        bool has_tag_or_error = false;
        bool inside_message = false;
        bool has_arrived = false; // a part of it
    };

    void deliver(const Piece &piece);
    void flush_notifications();
    void note_delivery(const Piece &piece);
    void end_answer(char status);
    void note_error(const Piece &piece);
    void forget_answered_start();
    void record(const Piece &piece);
    void record_step(char status);
    void record_report(std::string_view body);
    void remove_statement(std::string_view name);
    void finish_skipped_request();

    SessionState state_;
    routing::Mobility mobility_;
    routing::Position position_;
    std::string parameters_;
    Transcript transcript_;
    Framer client_frames_;
    std::string to_client_;
    Requests requests_;
    Answer answer_;
    bool skipping_ = false;
    bool has_bound_unnamed_ = false;
    char status_ = 'I';
};

} // namespace pg_ha::router
