// SPDX-License-Identifier: PostgreSQL
//
// Gives a Session its sockets and timers: it connects where the topology says, and stops reading from one side while
// the other cannot take more. Every decision about requests is the session's.
#pragma once

#include "cluster.hpp"
#include "session.hpp"

namespace pg_ha::router {

class Relay {
public:
    struct Handlers {
        std::function<void()> logged_in;
        std::function<void()> ended; // and its last bytes are sent; must not destroy the relay at once
    };

    Relay(Cluster &cluster, Counters &counters, Stream &client, const StartupPacket &startup,
          const SessionOptions &options, Handlers handlers);
    Relay(const Relay &) = delete;
    Relay &operator=(const Relay &) = delete;
    ~Relay() { drop_server(); }

    void from_client(std::string_view bytes);
    void client_drained() { advance(); }
    void follow_topology();
    void leave_server();

    // Returns the server to which the cancel request must go, or null.
    ServerPointer cancel();

    const Session &session() const { return session_; }
    const ServerPointer &server() const { return server_; }

private:
    void advance();
    void connect();
    void connected(Dialer::Result result);
    void drop_server();
    void update_timers();
    void wait_for_replay();
    void time_out();

    Cluster &cluster_;
    Stream &client_;
    Session session_;
    Handlers handlers_;
    bool read_only_;
    bool reported_login_ = false;

    ServerPointer server_;
    std::unique_ptr<Dialer> dialer_;
    CloseStream stream_;
    std::set<const Server *> refused_; // since the last pause
    std::string dial_failure_;
    int pauses_ = 0;
    int probes_ = 0;
    Timer pause_;
    Timer deadline_;
};

} // namespace pg_ha::router
