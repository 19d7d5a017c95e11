// SPDX-License-Identifier: PostgreSQL
//
// What all parts of a session share: its state, its conversation with the client, and the backends that it holds. It
// knows none of those parts.
#pragma once

#include "conversation.hpp"
#include "counters.hpp"
#include "identity.hpp"
#include "router/protocol/invariant.hpp"

#include <array>
#include <utility>

namespace pg_ha::router {

// A session has two places for a backend, 0 and 1. One has its main backend. The second backend is the reader of the
// split port, or the successor of a main backend that the session is about to leave.
using Place = std::size_t;

// SessionCore::may_enter() has the changes between these states. docs/architecture.md has a diagram.
enum class State : std::uint8_t {
    logging_in,

    // No backend gets the client's messages as they come. The session has no request, or no backend for its request,
    // or a backend that still lacks the session's state or WAL.
    detached,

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

// The data of State::resolving.
struct Unresolved {
    std::uint64_t first_request;
    routing::Position search_from;
    std::string answer_key;
};

// A client has left if it disconnected after a Terminate message, and has given up if it disconnected without one.
enum class ClientEnd : std::uint8_t { none, terminated, left, gave_up };

class SessionCore {
public:
    SessionCore(const StartupPacket &startup, SessionOptions &&options, Counters &counters);
    SessionCore(const SessionCore &) = delete;
    SessionCore &operator=(const SessionCore &) = delete;

    [[nodiscard]] const Identity &identity() const { return identity_; }
    [[nodiscard]] const SessionOptions &options() const { return identity_.options(); }
    [[nodiscard]] const Conversation &conversation() const { return conversation_; }
    Conversation &conversation() { return conversation_; }
    Counters &counters() { return counters_; }

    // ---- the state ----

    // The only function that changes the state. It throws BrokenInvariant unless the state's preconditions hold.
    void enter(State next);
    void finish_login(LoginResult result);

    [[nodiscard]] bool is(State state) const { return state_ == state; }
    [[nodiscard]] bool is_attaching() const { return is(State::detached) && has_request() && main().is_logged_in(); }
    [[nodiscard]] bool is_for_reader() const { return is(State::routing) || is(State::reading); }
    [[nodiscard]] bool has_ended() const { return is(State::ended); }
    [[nodiscard]] bool has_logged_in() const { return has_logged_in_; }
    [[nodiscard]] const std::optional<Unresolved> &unresolved() const { return unresolved_; }

    // The second form counts the session under a reason of the metrics, as count_end() does.
    void end(const std::optional<Error> &error);
    void end(const char *reason, const std::optional<Error> &error);
    void count_end(const char *reason);

    // What the session has lost, for the log and for its client's other sessions.
    struct Losses {
        const char *transaction = nullptr; // the reason
        const char *outcome = nullptr;
        bool guard = false;
    };
    Losses take_losses() { return std::exchange(losses_, {}); }
    void note_lost_transaction(const char *reason);

    // A loss is reported once, because the client may soon have new sessions that have taken the lock again. It is not
    // reported at all if another session's report has covered it.
    void note_lost_guard(bool is_covered = false);

    void note_terminate() { client_end_ = ClientEnd::terminated; }
    void note_disconnect() { client_end_ = client_has_terminated() ? ClientEnd::left : ClientEnd::gave_up; }
    [[nodiscard]] ClientEnd client_end() const { return client_end_; }
    [[nodiscard]] bool client_has_terminated() const { return client_end_ != ClientEnd::none; }
    [[nodiscard]] bool client_has_closed() const { return client_end_ >= ClientEnd::left; }

    // ---- the backends ----

    [[nodiscard]] Place main_place() const { return main_; }
    [[nodiscard]] Place second_place() const { return 1 - main_; }

    // An empty place has a closed backend.
    [[nodiscard]] Backend &backend(Place place) const { return *backends_[place]; }
    [[nodiscard]] Backend &main() const { return backend(main_); }
    [[nodiscard]] Backend &second() const { return backend(second_place()); }
    [[nodiscard]] bool is_served_by(Place place) const {
        return backend(place).is_logged_in() && !backend(place).is_resuming();
    }

    // The backend must outlive the call of release(). One that is still open then goes to other sessions.
    void hold(Place place, Backend &backend);
    void release(Place place);

    void close_main();
    void change_to_second() { main_ = second_place(); }

    // Returns true if the caller must wait for the backend's event `ready`.
    bool attach(Backend &backend, const SessionState &state, Backend::AttachOptions options);

    // Passes on what the main backend has announced during its login, or during an exchange of the router's own.
    void take_announcements();

    // True if the session could do without this backend, and another client could use it.
    [[nodiscard]] bool is_free(Place place) const;

    // In a pool: returns why the session cannot give its main backend back even between transactions, or null.
    [[nodiscard]] const char *reason_to_keep() const;

    // The next main backend ends this one, if it runs on the same server.
    [[nodiscard]] const routing::ConnectionId &previous_backend() const { return previous_backend_; }
    void inherit_backend(const routing::ConnectionId &id) { previous_backend_ = id; }

    // The last refusal of a server since the session began to wait. After a failed login, it is the client's error.
    [[nodiscard]] const std::optional<Error> &last_refusal() const { return last_refusal_; }
    void note_refusal(const Error &error) { last_refusal_ = error; }
    void note_acceptance() { last_refusal_.reset(); }

    // Returns true once after the session has closed a main backend that had logged in.
    bool take_lost_backend() { return std::exchange(has_lost_backend_, false); }

    // ---- the conversation ----

    [[nodiscard]] const Request &first_request() const { return conversation_.requests().queue().front(); }
    [[nodiscard]] bool has_request() const { return conversation_.is_busy() && !conversation_.is_skipping(); }
    [[nodiscard]] bool in_transaction() const { return conversation_.in_transaction(); }
    [[nodiscard]] bool is_between_transactions() const { return !conversation_.is_busy() && !in_transaction(); }
    [[nodiscard]] bool is_at_rest() const { return is_between_transactions() && conversation_.requests().is_tracked(); }

    // True if the router can tell the answer to a request of its own from those to the client's.
    [[nodiscard]] bool may_interpose() const {
        return conversation_.requests().is_tracked() && !conversation_.requests().may_get_spare_ready();
    }

    // The client has received this backend's ReadyForQuery.
    void note_answer(Place place);

    // Returns what the client was answered since the last call.
    struct Answered {
        std::uint32_t requests = 0;
        std::uint32_t transactions = 0;
    };
    Answered take_answered() { return std::exchange(answered_, {}); }

    // ---- pins and positions ----

    [[nodiscard]] routing::Pin pin() const;
    [[nodiscard]] routing::Pin pin_of_router() const;
    [[nodiscard]] bool can_move() const { return has_logged_in_ && pin() == routing::Pin::none; }

    // True if the session has one of these pins, even behind another.
    [[nodiscard]] bool has_pin(routing::PinSet pins) const;

    [[nodiscard]] bool has_lock() const {
        return conversation_.holds_transaction_locks() || has_pin(bit_of(routing::Pin::advisory_locks));
    }

    // True if the session's backend has a lock or an unlogged table, on which the client's other sessions may rely.
    [[nodiscard]] bool has_guard() const;

    // True if the session used an unlogged table on a pooled backend that it has given back since.
    [[nodiscard]] bool remembers_unlogged_tables() const { return remembers_unlogged_tables_; }

    // The client can know of the commits up to here.
    [[nodiscard]] routing::Position position() const;

    // No read may see less than the required position.
    void require(const routing::Position &position) { required_ = std::max(required_, position, routing::is_before); }
    [[nodiscard]] const routing::Position &required() const { return required_; }

private:
    [[nodiscard]] bool may_enter(State next) const;

    Identity identity_;
    Counters &counters_;
    Conversation conversation_;
    State state_ = State::logging_in;
    std::optional<Unresolved> unresolved_;
    ClientEnd client_end_ = ClientEnd::none;
    std::optional<Error> last_refusal_;
    routing::ConnectionId previous_backend_;
    bool has_logged_in_ = false;
    bool is_replication_;
    bool has_lost_backend_ = false;
    bool remembers_unlogged_tables_ = false;
    Backend closed_;
    std::array<Backend *, 2> backends_{&closed_, &closed_};
    Place main_ = 0;
    routing::Position required_;
    Answered answered_;
    Losses losses_;
    bool has_counted_transaction_ = false; // the open one, as lost
    bool has_reported_guard_ = false;
};

} // namespace pg_ha::router
