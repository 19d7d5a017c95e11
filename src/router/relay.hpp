// SPDX-License-Identifier: PostgreSQL
//
// Gives a Session its sockets and timers: it connects where the topology says, and stops reading from one side while
// the other cannot take more. Every decision about requests is the session's.
#pragma once

#include "reader_relay.hpp"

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

    void from_client(std::string_view bytes);
    void client_drained() { advance(); }
    void follow_topology();

    // The server of the read port, or the standby of the split port. Null if there is none.
    ServerPointer read_server() const;
    void leave_read_server();

    // Returns the server to which the cancel request must go, or null.
    ServerPointer cancel();

    const Session &session() const { return session_; }

private:
    void advance();
    void connect();
    void update_timers();
    void wait_for_replay();
    void time_out();

    Cluster &cluster_;
    Stream &client_;
    Session session_;
    Handlers handlers_;
    bool read_only_;
    bool reported_login_ = false;

    Link link_;
    std::unique_ptr<ReaderRelay> reader_;
    std::set<const Server *> refused_; // since the last pause
    std::string dial_failure_;
    int pauses_ = 0;
    int probes_ = 0;
    Timer pause_;
    Timer deadline_;
};

} // namespace pg_ha::router
