// SPDX-License-Identifier: PostgreSQL
//
// A client's session, from its startup packet on, across any number of backends. It is a pure state machine: bytes and
// events go in, and bytes and wishes come out. It has no socket, clock or source of randomness.
//
// It must never send a request again that may have committed, and never report an error for one that has. Where the
// outcome is unknown, it ends without a message.
#pragma once

#include "conversation.hpp"
#include "counters.hpp"
#include "replay.hpp"
#include "router/pool/backend.hpp"
#include "sharing.hpp"
#include "split.hpp"

#include <array>
#include <utility>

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

    // Other sessions of this router wait for what this one has seen.
    bool reports_seen = false;

    // The end of the client's cancel key in protocol 3.2, and routing::Request::client_facts.
    std::string cancel_tail{};
    std::string client_facts{};

    // Not 0 in a pool, where the router chooses the client's cancel key.
    std::uint64_t pooled_key = 0;

    // The session ends after its login, and the client continues in the console.
    bool is_for_console = false;
};

enum class Loss {
    closed, // the backend has closed the connection, so all that the backend flushed has arrived
    silent, // it has failed, or the router has given it up
};

// A session has two places for a backend, 0 and 1. One has its main backend. The second backend is the reader of the
// split port, or the successor of a main backend that the session is about to leave.
using Place = std::size_t;

class Session {
public:
    Session(const StartupPacket &startup, SessionOptions options, Counters &counters);

    // ---- the client ----

    std::string to_client;

    void from_client(std::string_view bytes);
    bool takes_client_data() const;

    // The session ends once a server has the requests that the client has sent.
    void client_closed();
    bool client_has_terminated() const { return client_has_terminated_; }

    // Cancels a request that waits in the router. For any other, returns the place whose server must cancel it.
    std::optional<Place> cancel();

    // True once after a server has asked the router to call cancel().
    bool take_cancel_of_server() { return std::exchange(server_cancels_, false); }

    // ---- the servers ----

    Place main_place() const { return main_; }
    Place second_place() const { return 1 - main_; }

    bool wants_server(Place place) const;
    void server_connected(Place place, const Channel &channel);
    void from_server(Place place, std::string_view bytes);
    void server_lost(Place place, Loss loss);
    std::string &to_server(Place place) { return backends_[place]->to_server; }

    // Not null while this login waits for SCRAM keys. The caller computes them, and then calls keys_derived().
    std::shared_ptr<Derivation> derivation(Place place) const { return backends_[place]->derivation(); }
    void keys_derived(Place place);

    // True while the session uses this connection. Once it is false, the caller must close that connection.
    bool has_server(Place place) const { return backends_[place]->is_open(); }
    bool is_served_by(Place place) const {
        return backends_[place]->is_logged_in() && !backends_[place]->is_resuming();
    }

    // The primary's WAL is flushed up to here. Shortens the search for the outcome of later requests.
    void note_server_position(std::uint32_t timeline, std::uint64_t lsn);

    // Leaves the reader, or on the other ports the main backend, when no transaction is open. A main backend is left
    // only for a successor that has logged in. New transactions wait for that, until it fails or stay() is called.
    void leave_server();
    void stay();
    bool is_leaving() const { return is_leaving_; }

    // ---- sharing backends ----

    bool is_pooled() const { return sharing_ != nullptr; }

    // Logged-in sessions with the same key may use the same backends.
    const Digest &sharing_key() const { return sharing_->key; }

    // borrow() takes the place of server_connected(). Both swap the backend for a closed one.
    void borrow(Place place, std::unique_ptr<Backend> &backend);
    void give_back(Place place, std::unique_ptr<Backend> &backend);
    bool can_give_back(Place place) const;
    const Backend &backend(Place place) const { return *backends_[place]; }

    // Returns why the session cannot give its main backend back even between transactions, or null.
    const char *reason_to_keep() const;

    // It holds another backend or continues a transaction, so it must not wait behind new transactions.
    bool is_urgent() const;

    // True while the session must reclaim its advisory locks or LISTEN, in the login of a new backend.
    bool has_ticket() const { return !ticket_.empty(); }

    // A borrowed backend has refused the session's state, so the session must log in itself.
    bool needs_new_backend() const { return sharing_->needs_new_backend; }

    // Before each login. With other backends to wait for, a refusal does not end the session.
    void note_pool_has_backends(bool has_backends) { sharing_->pool_has_backends = has_backends; }

    // A reader is used only if it is there when a transaction begins.
    bool would_use_reader() const;
    void forgo_reader() { split_->wants_reader = false; }

    // ---- repeating a login ----

    // Logins with the same key are the same to PostgreSQL, apart from the password.
    Digest login_key() const;
    std::shared_ptr<Admission> take_admission() { return std::move(sharing_->new_admission); }

    // The session then wants to borrow a backend with the admission's sharing key. After a failure, it logs in itself.
    bool may_repeat_login() const { return !logged_in_ && !authentication_->has_asked_client(); }
    void repeat_login(std::shared_ptr<Admission> admission, Channel client_channel);
    const Admission *repeated_admission() const;

    // When it takes too long: the server must confirm the login again, or the session logs in itself.
    void time_out_repeated_login();

    // ---- waiting for WAL replay ----

    // On the read port: holds the next transaction back until the server has replayed this far.
    void require_position(const routing::Position &position);

    // On the split port, each read waits for give_position(). This is the number of that read, or 0 if none waits.
    std::uint64_t read_without_position() const;
    void give_position(const routing::Position &position);

    // Asks the primary for its position, if the main backend is ready. take_primary_position() later has the answer.
    bool ask_primary_position();
    std::optional<routing::Position> take_primary_position();

    // While this returns a place, the caller calls probe_wal() now and then, and in the end stop_waiting_for_wal().
    std::optional<Place> waits_for_wal() const;
    void probe_wal();
    void stop_waiting_for_wal();

    bool in_transaction() const { return conversation_.in_transaction(); }
    bool reader_is_answering() const { return split_ && split_->read.stage == Read::Stage::sent; }
    bool transaction_needs_reader() const {
        return in_transaction() && transcript().is_of_standby() && transcript().is_at_risk();
    }

    // ---- transaction replay ----

    // True while the session looks for a backend on which to replay. It does so even without a request.
    bool awaits_replay() const { return replay_ && !replay_->is_running(); }

    // True while a request waits for the session's own replay. After --wait-timeout, the caller ends that replay.
    bool waits_for_own_replay() const { return is_replaying() && has_request(); }
    void time_out_replay();

    // While this is true, the caller calls check_replays() now and then.
    bool waits_for_replays() const { return yield_ == Yield::waits; }
    void check_replays(bool has_timed_out);

    // ---- ending ----

    // True while a login or a request waits for a server. The caller then runs the timer of --wait-timeout.
    bool is_waiting() const;
    void time_out(const Error &error, const char *reason = "no_server");

    // Returns how long the client may stay as idle as it is, or 0. The caller then calls time_out_idle().
    std::uint32_t idle_timeout_ms() const;
    void time_out_idle();

    void end_between_transactions(const Error &error);

    // The client gets no error while one of its requests could commit.
    void end_now(const std::optional<Error> &error);

    // ---- going to another router ----

    // Returns all of an idle session that can move, including its credentials.
    std::optional<std::string> export_idle() const;

    // The session has no backend until its next request. Returns nothing if the bytes are unreadable.
    static std::optional<Session> import_idle(std::string_view bytes, Counters &counters);

    // ---- state ----

    bool has_ended() const { return has_ended_; }
    bool is_logged_in() const { return logged_in_; }
    bool can_move() const { return logged_in_ && pin() == routing::Pin::none; }
    const SessionOptions &options() const { return options_; }
    const std::string &cluster() const { return cluster_; }
    std::uint64_t cancel_key() const { return cancel_key_; }
    std::string_view parameters() const { return parameters_; }
    bool is_busy() const { return conversation_.is_busy(); }
    std::size_t memory_bytes() const;

    // Returns what the client was answered since the last call.
    struct Answered {
        std::uint32_t requests = 0;
        std::uint32_t transactions = 0;
    };
    Answered take_answered() { return std::exchange(answered_, {}); }

    // The client can know of the commits up to here.
    routing::Position position() const;

    // The last refusal of a server since the session began to wait. After a failed login, it is the client's error.
    const std::optional<Error> &last_refusal() const { return last_refusal_; }

private:
    // Where the first request, or the open transaction, goes.
    enum class Route { main, undecided, reader };

    // Requests that a lost backend has not answered.
    struct Unresolved {
        std::uint64_t first_request;
        routing::Position search_from;
        std::string answer_key;
    };

    // Of the first unanswered request.
    struct Attempts {
        int interruptions = 0;
        int crashes = 0;
        bool cancelled = false;
        bool may_have_effects = false;
    };

    Backend &main() { return *backends_[main_]; }
    const Backend &main() const { return *backends_[main_]; }
    Backend &second() { return *backends_[second_place()]; }
    const Backend &second() const { return *backends_[second_place()]; }
    Transcript &transcript() { return conversation_.transcript; }
    const Transcript &transcript() const { return conversation_.transcript; }
    bool is_replaying() const { return replay_ && replay_->is_running(); }
    const Request &first_request() const { return conversation_.requests().queue().front(); }
    bool has_request() const { return conversation_.is_busy() && !conversation_.is_skipping(); }
    bool is_between_transactions() const { return !conversation_.is_busy() && !conversation_.in_transaction(); }

    // session.cpp
    routing::Pin pin() const;
    routing::Pin pin_of_router() const;
    bool needs_main() const;
    bool is_behind() const;
    bool may_interpose() const;
    void client_piece(const Piece &piece);
    void main_event(Backend::Event event, const Piece &piece);
    void main_piece(const Piece &piece);
    void count_answer();
    bool attach_to(Backend &backend, Backend::AttachOptions options);
    void advance();
    void send_to_main();
    void end(const std::optional<Error> &error);

    // session_login.cpp
    routing::Request login_request(const Channel &channel, bool of_reader) const;
    bool has_lost_transaction() const;
    routing::Resume resume_request(bool is_main) const;
    void finish_login();
    void admit_client(std::string_view messages);
    void login_failed(const Piece &piece);
    void take_announcements();
    void change_to_successor();

    // session_pool.cpp
    routing::PooledClient pooled_client();
    void compute_sharing_key();
    bool arrives_at_server();
    bool survives_in_pool(const Piece &piece);
    void remember_admission();
    bool waits_for_own_proof() const;
    void take_confirmation();
    void continue_repeated_login();
    void withdraw_admission();

    // session_split.cpp
    const char *obstacle_to_reading();
    void route_request();
    bool configurations_match() const;
    void send_to_reader();
    void return_to_primary(const char *reason);
    void remember_as_declined();
    void drop_reader();
    void note_primary_position();
    bool take_reader_report(std::string_view body);
    void reader_piece(const Piece &piece);
    void deliver_from_reader(const Piece &piece);

    // session_replay.cpp
    void prepare_replay();
    void note_lost_replay(bool has_crashed);
    void count_unprotected();
    void start_replay();
    void postpone_parameters();
    void replayed_piece(const Piece &piece);
    void finish_replay();
    bool yield_to_replays();
    void give_up_replay(routing::ReplayObstacle obstacle);

    // session_recovery.cpp
    static Error cannot_move(std::string detail);
    void main_unavailable(const Piece &piece);
    void lose_main(Loss loss, std::optional<routing::Unavailable> announced = std::nullopt);
    void close_main();
    void resolve(const routing::Outcome &outcome);
    void repeat_or_fail();
    void fail_waiting_requests();
    void end_moving(const char *reason, const std::optional<Error> &error);

    SessionOptions options_;
    Counters &counters_;
    std::string parameters_;
    bool replication_;
    std::shared_ptr<Authentication> authentication_;
    Conversation conversation_;
    Framer client_frames_;
    std::string early_input_; // what the client has sent during the login without being asked
    bool logged_in_ = false;
    bool has_ended_ = false;
    bool client_has_terminated_ = false;
    bool client_has_closed_ = false;
    std::unique_ptr<Error> pending_end_;
    std::uint64_t cancel_key_ = 0;
    std::string cluster_;
    std::optional<Error> last_refusal_;

    std::array<std::unique_ptr<Backend>, 2> backends_{std::make_unique<Backend>(), std::make_unique<Backend>()};
    Place main_ = 0;
    Route route_ = Route::main;
    std::unique_ptr<Split> split_;
    std::unique_ptr<Sharing> sharing_;
    bool is_leaving_ = false;
    bool server_cancels_ = false;

    // The main backend has all unanswered requests, and gets the client's further messages as they come.
    bool forwards_ = false;
    bool has_message_start_ = false; // of the large message that the client is sending

    // No read may see less than this.
    routing::Position required_;

    routing::ConnectionId previous_; // the main backend before
    std::optional<Unresolved> unresolved_;
    Attempts attempts_;

    // From routing::Unavailable, until the next backend has logged in.
    std::string ticket_;
    Answered answered_;

    // Not null from the loss of a transaction's backend to the end of its replay.
    std::unique_ptr<Replay> replay_;
    int replay_losses_ = 0;

    // After the loss of a backend, the next request lets the replays of other sessions go first.
    enum class Yield { no, will, waits } yield_ = Yield::no;
};

} // namespace pg_ha::router
