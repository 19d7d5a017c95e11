// SPDX-License-Identifier: PostgreSQL
//
// A client's session, from its startup packet on, across any number of backends. It is a pure state machine: bytes and
// events go in, and bytes and wishes come out. It has no socket, clock or source of randomness.
//
// This class passes each event to the part that owns it, forwards the messages between the client and the main backend,
// and then takes the next step. After a call of a part's own method, that step follows with the next event.
#pragma once

#include "client_login.hpp"
#include "pool_client.hpp"
#include "split.hpp"

namespace pg_ha::router {

class Session {
public:
    Session(const StartupPacket &startup, SessionOptions options, Counters &counters);

    [[nodiscard]] const SessionCore &core() const { return core_; }
    [[nodiscard]] const Recovery &recovery() const { return recovery_; }
    [[nodiscard]] const Replayer &replayer() const { return replayer_; }
    [[nodiscard]] const ClientLogin &login() const { return login_; }
    ClientLogin &login() { return login_; }
    PoolClient &pool_client() { return pool_client_; }
    Split *split() { return split_.get(); } // null on the other ports

    // ---- the client ----

    std::string &to_client() { return conversation_.to_client(); }
    SessionCore::Answered take_answered() { return core_.take_answered(); }
    SessionCore::Losses take_losses() { return core_.take_losses(); }
    void from_client(std::string_view bytes);
    [[nodiscard]] bool takes_client_data() const;

    // The session ends once a server has the requests that the client has sent.
    void client_closed();

    // Cancels a request that waits in the router. For any other, returns the place whose server must cancel it.
    std::optional<Place> cancel();

    // True once after a server has asked the router to call cancel().
    bool take_cancel_of_server() { return std::exchange(server_cancels_, false); }

    // True if the client has only prepared statements, has all replies, and has not sent the Sync. The backend then has
    // a transaction that has run nothing, which the router can end with a Sync of its own.
    [[nodiscard]] bool has_unfinished_request() const;
    void end_unfinished_request();

    // ---- the backends ----

    [[nodiscard]] bool wants_backend(Place place) const;

    // The first takes a new connection, and the second a backend of the pool. The caller sends the backend's
    // `to_server`, and calls release() once the session has closed the backend or can give it back.
    void log_in(Place place, Backend &backend, const Channel &channel);
    void borrow(Place place, Backend &backend);
    [[nodiscard]] bool can_give_back(Place place) const;
    void release(Place place) { core_.release(place); }

    void from_server(Place place, std::string_view bytes);
    void server_lost(Place place, Loss loss);

    // The caller has computed the backend's derivation().
    void keys_derived(Place place);

    // Instead of a login with credentials that the server has refused.
    void take_refusal(const Error &error);

    // Leaves the reader, or on the other ports the main backend, when no transaction is open. A main backend is left
    // only for a successor that has logged in. New transactions wait for that, until it fails or stay() is called.
    void leave_server();
    void stay();
    [[nodiscard]] bool is_leaving() const { return is_leaving_; }

    // ---- waiting for WAL replay ----

    // On the read port: holds the next transaction back until the server has replayed this far.
    void require_position(const routing::Position &position);

    // See Split.
    void give_position(const routing::Position &position);

    // While this returns a place, the caller calls probe_wal() now and then, and in the end stops waiting.
    [[nodiscard]] std::optional<Place> waits_for_wal() const;
    void probe_wal();
    void stop_waiting_for_wal();

    // ---- transaction replay ----

    // See Recovery::awaits_request().
    void settle_transaction();

    // True while a request waits for the session's own replay. After --wait-timeout, the caller ends that replay.
    [[nodiscard]] bool waits_for_own_replay() const { return replayer_.is_running() && core_.has_request(); }
    void time_out_replay();

    // See Replayer::waits_for_others().
    void check_replays(bool has_timed_out);

    // ---- ending ----

    // True while a login or a request waits for a server. The caller then runs the timer of --wait-timeout.
    [[nodiscard]] bool is_waiting() const;
    void time_out(const Error &error, const char *reason = "no_server");

    // Returns how long the client may stay as idle as it is, or 0. The caller then calls time_out_idle().
    [[nodiscard]] std::uint32_t idle_timeout_ms() const;
    void time_out_idle();

    // It spares a session while that may hold session-level locks.
    void end_between_transactions(const Error &error);

    // Another session of the same client has lost its guard. A request first gets its outcome, and is not repeated.
    void end_with_client();

    // The client gets no error while one of its requests could commit.
    void end_now(const std::optional<Error> &error);

    // The router itself is about to end the session, so its client's other sessions must not go on without its locks.
    void give_up_locks() {
        if (core_.has_lock() && !core_.has_ended())
            core_.note_lost_guard();
    }

    // After a BrokenInvariant. It closes the backends, and sends nothing more to them or to the client.
    void abort();

private:
    friend std::unique_ptr<Session> import_session(std::string_view bytes, Counters &counters);

    void client_piece(const Piece &piece);
    void reject_input(const Error &error);
    void main_event(Backend::Event event, const Piece &piece);
    void main_piece(const Piece &piece);
    void main_logged_in();
    void main_failed(const Piece &piece);
    void lose_main(Loss loss, std::optional<routing::Unavailable> announced = std::nullopt);
    void advance();
    void send_to_main();
    void begin_forwarding();
    void change_to_successor();
    [[nodiscard]] bool needs_main() const;
    [[nodiscard]] bool is_behind() const;

    SessionCore core_;
    Conversation &conversation_ = core_.conversation();
    ClientLogin login_{core_};
    Replayer replayer_{core_};
    Recovery recovery_{core_, replayer_};
    PoolClient pool_client_{core_, replayer_, recovery_};
    std::unique_ptr<Split> split_;

    std::string early_input_; // what the client has sent during the login without being asked
    std::unique_ptr<Error> pending_end_;
    bool is_leaving_ = false;
    bool server_cancels_ = false;

    // The main backend lacks the start of the large message that the client is sending.
    bool skips_message_ = false;
};

} // namespace pg_ha::router
