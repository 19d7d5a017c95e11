// SPDX-License-Identifier: PostgreSQL
//
// The socket and timers of a session's reader. No client ever waits for its login: the primary answers meanwhile.
#pragma once

#include "link.hpp"
#include "router/session/session.hpp"

namespace pg_ha::router {

class ReaderRelay {
public:
    // `changed` is called after each event, and must call advance().
    ReaderRelay(Cluster &cluster, Session &session, std::function<void()> changed);

    void advance();
    void follow_topology();

    const ServerPointer &server() const { return link_.server(); }
    Stream *stream() const { return link_.stream(); }

private:
    void connect();
    void back_off();
    void wait_for_replay();

    Cluster &cluster_;
    Session &session_;
    std::function<void()> changed_;
    Link link_;
    int failures_ = 0; // connections in a row that answered no request
    int probes_ = 0;   // in a row that found the standby behind
    Timer pause_;
    Timer probe_timer_;
};

} // namespace pg_ha::router
