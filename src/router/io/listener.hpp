// SPDX-License-Identifier: PostgreSQL
//
// Accepts connections on one port, at all addresses of --listen.
#pragma once

#include "stream.hpp"
#include "timer.hpp"

#include <list>

namespace pg_ha::router {

class Listener {
public:
    // Throws std::runtime_error if an address cannot be used, unless the host just lacks IPv6.
    Listener(boost::asio::io_context &io, const std::vector<std::string> &addresses, std::uint16_t port,
             std::function<void(Socket)> accepted);

private:
    struct Port {
        explicit Port(boost::asio::io_context &io) : acceptor(io), pause(io) {}
        boost::asio::ip::tcp::acceptor acceptor;
        Timer pause;
    };

    void accept(Port &port);

    std::function<void(Socket)> accepted_;
    std::list<Port> ports_;
};

} // namespace pg_ha::router
