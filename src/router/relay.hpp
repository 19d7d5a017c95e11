// SPDX-License-Identifier: PostgreSQL
//
// Gives a Session its sockets and timers: it connects where the topology says, and stops reading from one side while
// the other cannot take more. Every decision about requests is the session's.
#pragma once

#include "link.hpp"
#include "router/io/cancellation.hpp"
#include "router/session/session.hpp"

namespace pg_ha::router {

class Relay {
public:
    struct Handlers {
        std::function<void()> logged_in;
        std::function<void()> ended; // and its last bytes are sent; must not destroy the relay at once
    };

    Relay(Cluster &cluster, Counters &counters, Stream &client, const StartupPacket &startup,
          const SessionOptions &options, Handlers handlers);

    // For a session of Session::import_idle(). After either constructor, the caller must call from_client().
    Relay(Cluster &cluster, Stream &client, Session session, Handlers handlers);

    Relay(const Relay &) = delete;
    Relay &operator=(const Relay &) = delete;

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

private:
    using Clock = std::chrono::steady_clock;

    Link &main_link() { return links_[session_.main_place()]; }
    Link &second_link() { return links_[session_.second_place()]; }
    bool is_read_only() const { return session_.options().read_only; }
    bool is_in_current_cluster() const { return session_.cluster() == cluster_.topology().cluster(); }

    // relay.cpp
    void advance();
    void send_to_servers();
    bool open(Place place, const ServerPointer &server);
    void connect_main();
    void connect_second();
    void back_off();
    void follow_with_second();
    void cancel_for_server();

    // relay_waits.cpp
    void find_position();
    void wait_for_wal();
    void update_deadline();
    void update_idle_timer();
    void time_out();

    Cluster &cluster_;
    Stream &client_;
    Session session_;
    Handlers handlers_;
    bool reported_login_ = false;
    bool client_has_closed_ = false;
    std::array<Link, 2> links_;
    std::unique_ptr<Cancellation> cancellation_;

    // Of the search for a main backend.
    std::set<const Server *> refused_; // since the last pause
    std::string dial_failure_;
    int pauses_ = 0;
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

    std::optional<Clock::time_point> idle_since_;
    Clock::time_point idle_timer_ends_;
    Timer idle_timer_{cluster_.dial_settings().io};
};

} // namespace pg_ha::router
