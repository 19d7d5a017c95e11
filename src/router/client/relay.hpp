// SPDX-License-Identifier: PostgreSQL
//
// Gives a Session its sockets: it passes each event on, carries out what the session then wants, and stops reading from
// one side while the other cannot take more. Every decision about requests is the session's.
#pragma once

#include "waits.hpp"

namespace pg_ha::router {

class Relay final : SessionEvents {
public:
    struct Handlers {
        std::function<void()> logged_in;
        std::function<void(const Relay &)> lost_guard; // see SessionCore::has_guard()
        std::function<void()> ended; // and its last bytes are sent; must not destroy the relay at once
    };

    // The caller must then call from_client().
    Relay(Pooling &pooling, Stream &client, std::unique_ptr<Session> session, Handlers handlers)
        : pooling_(pooling), client_(client), session_(std::move(session)), handlers_(std::move(handlers)) {}
    Relay(const Relay &) = delete;
    Relay &operator=(const Relay &) = delete;
    ~Relay() { session_->end_now(std::nullopt); }

    void from_client(std::string_view bytes);
    void drained() override {
        run([] {});
    }

    // The handler `ended` follows once a server has the client's last requests.
    void client_closed();

    // An idle session that can move keeps its backends until catch_up(), which its next request calls too.
    void follow_topology();

    // Returns false if there was nothing to do.
    bool catch_up();

    // See Borrower.
    void leave_read_server() {
        run([this] { borrower_.leave_read_server(); });
    }

    // Returns the server to which the cancel request must go, or null.
    ServerPointer cancel();
    void cancel_for_server(bool terminates = false); // sends that request itself

    // For a session that is about to end: its client's further input is discarded.
    void ignore_client() { ignores_client_ = true; }

    // See Session.
    void end_between_transactions(const Error &error) {
        run([&] { session_->end_between_transactions(error); });
    }
    void end_with_client() {
        run([this] { session_->end_with_client(); });
    }
    void end_now(const std::optional<Error> &error) {
        session_->give_up_locks();
        run([&] { session_->end_now(error); });
    }

    [[nodiscard]] const Session &session() const { return *session_; }
    [[nodiscard]] const SessionCore &core() const { return core_; }
    [[nodiscard]] const Borrower &borrower() const { return borrower_; }
    [[nodiscard]] Instant last_request_at() const { return last_request_at_; }
    [[nodiscard]] std::size_t memory_bytes() const;

private:
    template <class Event> void run(const Event &event) {
        try {
            event();
            advance();
        } catch (const BrokenInvariant &broken) {
            abort(broken);
        }
    }

    void handle(const std::function<void()> &event) override { run(event); }
    void link_dialed(Link &link, const Dialer::Result &result) override;
    void link_received(Link &link, std::string_view bytes) override;
    void link_closed(Link &link, bool in_order) override;
    void link_has_keys(Link &link) override {
        run([&] { session_->keys_derived(place_of(link)); });
    }

    [[nodiscard]] Place place_of(const Link &link) const { return &link == borrower_.link(0) ? 0 : 1; }
    [[nodiscard]] bool is_in_current_cluster() const {
        return core_.identity().cluster() == cluster_.topology().cluster();
    }
    void advance();
    void abort(const BrokenInvariant &broken);
    void report_losses();
    void count_work();

    Pooling &pooling_;
    Cluster &cluster_ = pooling_.cluster();
    Stream &client_;
    std::unique_ptr<Session> session_;
    const SessionCore &core_ = session_->core();
    Handlers handlers_;
    Borrower borrower_{pooling_, *session_, client_, *this};
    Waits waits_{pooling_, *session_, borrower_, *this};
    std::unique_ptr<Cancellation> cancellation_;
    bool reported_login_ = false;
    bool ignores_client_ = false;
    bool is_behind_topology_ = false;
    Instant last_request_at_;

    // The figures of the session's pool, and what the session had done when they were last updated.
    std::shared_ptr<PoolWork> work_;
    struct Counted {
        Instant until{};
        Instant::duration time_in_queue{};
        std::uint64_t assignments = 0;
        bool was_busy = false;
        bool was_served = false;
    } counted_;
};

} // namespace pg_ha::router
