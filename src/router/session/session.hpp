// SPDX-License-Identifier: PostgreSQL
//
// A client's session, from its startup packet on, across any number of backends. It is a pure state machine: bytes and
// events go in, and bytes and wishes come out. It has no socket, clock or source of randomness.
//
// It must never send a request again that may have committed, and never report an error for one that has. Where the
// outcome is unknown, it ends without a message.
#pragma once

#include "router/protocol/authentication.hpp"
#include "conversation.hpp"
#include "counters.hpp"
#include "restoration.hpp"
#include "split.hpp"

#include <memory>

namespace pg_ha::router {

struct SessionOptions {
    bool has_key = false;
    bool keep_passwords = false;
    bool read_only = false;
    bool splits = false; // reads go to a standby
    std::string client_address{};
    std::uint16_t client_port = 0;
    bool client_uses_tls = false;
    std::string certificate{}; // in DER, as the client saw it
};

enum class Loss {
    closed, // the backend has closed the connection, so all that the backend flushed has arrived
    silent, // it has failed, or the router has given it up
};

class Session {
public:
    Session(const StartupPacket &startup, SessionOptions options, Counters &counters);

    // ---- events ----

    void from_client(std::string_view bytes);
    void server_connected(const Channel &channel);
    void from_server(std::string_view bytes);
    void server_lost(Loss loss);

    // The server's WAL is flushed up to here. Shortens the search for the outcome of later requests.
    void note_server_position(std::uint32_t timeline, std::uint64_t lsn);

    // Leaves the server as soon as no transaction is open, if the session can move.
    void leave_server();

    // Holds the next transaction back until the server has replayed this far. The wait ends with
    // stop_waiting_for_replay.
    void require_position(const routing::Position &position);
    void probe_replay();
    void stop_waiting_for_replay();

    // Returns true if the request is on a server, to which the caller must send the cancel request.
    bool cancel();

    void time_out(const Error &error);

    // ---- the second backend on the split port ----

    void reader_connected(const Channel &channel);
    void from_reader(std::string_view bytes);
    void drop_reader();
    void leave_reader(); // after its transaction
    void probe_reader();
    void stop_waiting_for_reader();

    std::string to_reader;

    bool wants_reader() const;
    bool has_reader() const { return split_ && split_->reader; } // otherwise the caller closes the connection to it
    bool reader_is_behind() const { return split_ && split_->reader && split_->reader->is_behind(); }
    bool reader_is_answering() const { return split_ && split_->reader && split_->reader->is_answering(); }

    // ---- results ----

    Output output;

    bool has_ended() const { return phase_ == Phase::ended; }
    bool is_logged_in() const { return logged_in_; }
    bool has_server() const { return connected_; } // otherwise the caller closes the connection to it
    bool wants_server() const { return phase_ == Phase::detached && (!logged_in_ || needs_backend()); }
    bool is_waiting() const; // for a server to take it
    bool waits_for_replay() const { return phase_ == Phase::behind; }
    bool takes_client_data() const;
    bool can_move() const { return logged_in_ && pin() == routing::Pin::none; }
    std::uint64_t cancel_key() const { return cancel_key_; }
    const routing::Position &position() const { return conversation_.position(); }
    const std::optional<Error> &last_refusal() const { return last_refusal_; } // of a server, since it began to wait

private:
    enum class Phase { detached, greeting, login, restoring, replaying, attached, behind, ended };
    enum class Route { primary, undecided, reader }; // of the first request, or the open transaction

    // Requests that a lost backend has not answered.
    struct Unresolved {
        std::uint64_t first_request;
        routing::Position search_from;
    };

    // session.cpp
    routing::Pin pin() const;
    bool needs_backend() const {
        return unresolved_ || (route_ == Route::primary && conversation_.is_busy() && !conversation_.is_skipping());
    }
    bool is_attached() const { return phase_ == Phase::attached && route_ == Route::primary; }
    bool is_between_transactions() const { return !conversation_.is_busy() && !conversation_.in_transaction(); }
    bool is_behind() const;
    void client_piece(const Piece &piece);
    void attached_piece(const Piece &piece);
    bool is_shutdown_report(const Piece &piece);
    void probe_piece(const Piece &piece);
    void disconnect();
    void log_out();
    void leave_if_wanted();
    void end(const std::optional<Error> &error);

    // session_login.cpp
    routing::Request login_request(const Channel &channel) const;
    bool has_lost_transaction() const;
    void login_piece(const Piece &piece);
    void login_report(std::string_view body);
    void login_failed(const Error &error, std::string_view message);
    void finish_login();
    void send_resume();
    void restoring_piece(const Piece &piece);
    void take_unseen_report(std::string_view body);
    void attach();

    // session_split.cpp
    void note_statement_changes(bool by_reader);
    const char *obstacle_to_reading();
    void route_request();
    void return_to_primary(const char *reason);
    void remember_as_declined();
    void reader_piece(const Piece &piece);
    void deliver_from_reader(const Piece &piece);
    void replayed_piece(const Piece &piece);
    void give_up_replay();

    // session_recovery.cpp
    void backend_failed(Loss loss);
    void resolve(const routing::Outcome &outcome);
    void repeat_or_fail();
    void end_moving(const char *reason, const std::optional<Error> &error);

    SessionOptions options_;
    Counters &counters_;
    std::string parameters_;
    bool replication_;
    Authentication authentication_;
    Conversation conversation_;
    Framer client_frames_;
    Phase phase_ = Phase::detached;
    bool logged_in_ = false;
    std::uint64_t cancel_key_ = 0;
    std::string cluster_;
    routing::Position required_;
    std::optional<Error> last_refusal_;
    std::unique_ptr<Split> split_;
    Route route_ = Route::primary;

    // Of the current backend.
    bool connected_ = false;
    Channel channel_;
    Framer server_frames_;
    std::string login_messages_; // for the client, once the login has succeeded
    std::optional<Restoration> restoration_;
    std::uint64_t ready_count_ = 0;
    routing::Position search_from_;
    bool has_outcome_ = false;
    bool wants_to_leave_ = false;
    bool probing_ = false;
    bool has_message_start_ = false; // of the large message that the client is sending
    bool end_was_announced_ = false;

    // Of the backend before, and the requests that it was given.
    routing::ConnectionId previous_;
    std::optional<Unresolved> unresolved_;
    bool external_effects_ = false;
    bool has_unreadable_report_ = false; // the backend may have state or commits that the router does not know of

    // Of the first unanswered request.
    struct Attempts {
        int interruptions = 0;
        int crashes = 0;
        bool cancelled = false;
    } attempts_;
};

} // namespace pg_ha::router
