// SPDX-License-Identifier: PostgreSQL
//
// Gives a Session its sockets and timers: it connects where the topology says, and stops reading from one side while
// the other cannot take more. Every decision about requests is the session's.
#pragma once

#include "link.hpp"
#include "pooling.hpp"
#include "router/io/cancellation.hpp"
#include "router/session/session.hpp"

namespace pg_ha::router {

class Relay final : Link::Owner {
public:
    struct Handlers {
        std::function<void()> logged_in;
        std::function<void()> ended; // and its last bytes are sent; must not destroy the relay at once
    };

    Relay(Cluster &cluster, Pooling &pooling, Counters &counters, Stream &client, const StartupPacket &startup,
          const SessionOptions &options, Handlers handlers);

    // For a session of Session::import_idle(). After either constructor, the caller must call from_client().
    Relay(Cluster &cluster, Pooling &pooling, Stream &client, Session session, Handlers handlers);

    Relay(const Relay &) = delete;
    Relay &operator=(const Relay &) = delete;
    ~Relay();

    void from_client(std::string_view bytes);
    void client_drained() { advance(); }

    // The handler `ended` follows once a server has the client's last requests.
    void client_closed();

    void follow_topology();

    // The server of the read port, or the standby of the split port. Null if there is none that the session could
    // leave now.
    ServerPointer read_server() const;
    void leave_read_server();

    // Returns the server to which the cancel request must go, or null.
    ServerPointer cancel();

    // See Session. leave() ends the session without a message to the client.
    void end_between_transactions(const Error &error);
    void end_now(const std::optional<Error> &error);
    void leave() { end_now(std::nullopt); }
    std::size_t memory_bytes() const;

    const Session &session() const { return session_; }

    // For the console. The first returns nothing unless the session waits in a pool's queue.
    std::optional<Instant> queued_since() const;
    Instant last_request_at() const { return last_request_at_; }

private:
    using Clock = std::chrono::steady_clock;

    // A session's part in the pools. A pooled session never changes its places.
    struct Borrowing {
        Borrowing(Pooling &all, PoolName own, Io &io) : pooling(all), name(std::move(own)), login_timer(io) {}

        Pooling &pooling;
        PoolName name;
        Timer login_timer;
        std::array<std::shared_ptr<Group>, 2> groups{}; // on the servers in homes_
        std::array<PooledBackend *, 2> backends{};
        Waiter waiter{};              // for a main backend
        Clock::duration queued_for{}; // earlier, in the current wait for a server
        bool may_repeat_login = true;
        bool client_gave_up = false; // it has disconnected without Terminate

        // What the session has been doing since `counted_until`.
        Work *work = nullptr;
        Instant counted_until{};
        bool was_served = false;
        bool was_busy = false;
    };

    void link_connected(Link &link, const Channel &channel) override;
    void link_not_connected(Link &link, const std::string &reason) override;
    void link_received(Link &link, std::string_view bytes) override;
    void link_closed(Link &link, bool in_order) override;
    void link_drained() override { advance(); }

    Instant now() const { return cluster_.dial_settings().io.now(); }
    Place place_of(const Link &link) const { return &link == links_[0].get() ? 0 : 1; }
    Link &main_link() { return *links_[session_.main_place()]; }
    Link &second_link() { return *links_[session_.second_place()]; }
    bool is_read_only() const { return session_.options().read_only; }
    bool is_in_current_cluster() const { return session_.cluster() == cluster_.topology().cluster(); }

    // relay.cpp
    void advance();
    void serve_reads();
    void send_to_servers();
    bool open(Place place, const ServerPointer &server);
    void close(Place place);
    void set_home(Place place, const ServerPointer &server);
    void connect_main();
    void pause_after_refusals();
    void connect_second();
    void back_off();
    void follow_with_second();
    void cancel_for_server();

    // relay_pool.cpp
    ServerPointer server_for(Place place) const;
    Group *group_for(Place place);
    bool begin_repeated_login();
    bool exchange_backends();
    bool borrow_main();
    void borrow_reader();
    void take_grant(PooledBackend &backend);
    void use(Place place, PooledBackend &backend);
    void join_pool(Place place);
    void give_back(Place place);
    void remove_from_pool(Place place);
    void leave_queue();
    void count_wait();
    void count_work();

    // relay_waits.cpp
    void find_position();
    void wait_for_wal();
    void wait_for_replays();
    void update_deadline();
    void update_idle_timer();
    void time_out();

    Cluster &cluster_;
    Stream &client_;
    Session session_;
    Handlers handlers_;
    bool reported_login_ = false;
    bool client_has_closed_ = false;
    Instant last_request_at_;
    std::array<std::unique_ptr<Link>, 2> links_;

    // The servers that count this session. In a pool they do so between transactions too.
    std::array<ServerPointer, 2> homes_;

    std::unique_ptr<Borrowing> pool_;
    std::unique_ptr<Cancellation> cancellation_;

    // Of the search for a main backend.
    std::set<const Server *> refused_; // since the last pause
    std::string dial_failure_;
    int pauses_ = 0;
    Instant waiting_since_;
    Timer pause_{cluster_.dial_settings().io};
    Timer deadline_{cluster_.dial_settings().io};

    // Second backends in a row that were of no use.
    int second_failures_ = 0;
    std::set<const Server *> tried_successors_;
    Place last_main_ = 0;
    Timer second_pause_{cluster_.dial_settings().io};

    // Of the wait for the primary's position.
    std::shared_ptr<PositionRounds::Waiter> waiter_;
    std::uint64_t waiting_read_ = 0;
    std::uint64_t asked_round_ = 0;

    // Probes in a row that found the standby behind.
    int probes_of_request_ = 0;
    int probes_of_standby_ = 0;
    Timer probe_timer_{cluster_.dial_settings().io};

    // Of the waits for transaction replays.
    int replay_polls_ = 0;
    Timer replay_timer_{cluster_.dial_settings().io};
    Timer replay_deadline_{cluster_.dial_settings().io};

    std::optional<Clock::time_point> idle_since_;
    Clock::time_point idle_timer_ends_;
    Timer idle_timer_{cluster_.dial_settings().io};
};

} // namespace pg_ha::router
