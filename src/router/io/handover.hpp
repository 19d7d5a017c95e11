// SPDX-License-Identifier: PostgreSQL
//
// The connection between a router and the successor that has replaced it. Each message arrives whole, with its socket.
#pragma once

#include "loop.hpp"

#include <boost/asio/posix/stream_descriptor.hpp>

#include <functional>

namespace pg_ha::router {

class Handover {
public:
    // A message of an unknown kind is ignored. A release that cannot read the sessions of an earlier one, or whose
    // sessions an earlier one must not take, uses another letter for `takes_sessions`.
    enum class Kind : char {
        takes_sessions = 'T', // from the successor, once it runs
        cancel = 'C',         // from the successor: a client's cancel request
        shut_down = 'X',      // from the successor
        session = 'S',        // to the successor, with the client's socket
        lost_guard = 'G',     // in both directions: the key of a client whose sessions must end
    };

    struct Handlers {
        std::function<void(Kind, std::string_view content, Fd &socket)> received;
        std::function<void()> closed; // may destroy this object
    };

    // Takes one end of a pair of SOCK_SEQPACKET sockets.
    Handover(Loop &io, int descriptor, Handlers handlers);

    // False if the other side takes no message at the moment.
    bool send(Kind kind, std::string_view content = {}, int socket = -1);

private:
    void wait();
    void receive();

    Loop &io_;
    boost::asio::posix::stream_descriptor channel_;
    Handlers handlers_;
};

} // namespace pg_ha::router
