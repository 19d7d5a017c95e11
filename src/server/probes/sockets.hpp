// SPDX-License-Identifier: PostgreSQL
//
// The two kinds of TCP connection that probes make. Neither sends a byte. Every function here may block.
#pragma once

#include "core/configuration.hpp"
#include "os/descriptor.hpp"
#include "postmaster_watch.hpp"

#include <functional>
#include <sys/socket.h>

namespace pg_ha {

struct SocketAddress {
    sockaddr_storage bytes{};
    socklen_t length = 0;
};

struct ResolvedHost {
    std::vector<SocketAddress> addresses;

    // The name service has answered that the name does not exist.
    bool unknown_name = false;
};
ResolvedHost resolve_host(const Endpoint &endpoint);

// Whether the address answers a SYN. Nothing if a local problem prevents the attempt.
//
// The handshake is not completed, as in HAProxy's TCP checks. So the server forks no backend and logs nothing.
std::optional<bool> answers_handshake(const SocketAddress &address, std::chrono::milliseconds timeout);

// Whether the address's host says that no program listens there.
bool refuses_connection(const SocketAddress &address, std::chrono::milliseconds timeout);

// A connection to a postmaster on this host, which is closed for writing at once. A backend that reads EOF instead of
// a startup packet exits without a message, at any number of connections. EOF in return proves that it ran.
class EmptyConnection {
public:
    // Called with the connection's source address before it connects, and with an empty address before it closes.
    using Announce = std::function<void(const SocketAddress &)>;

    EmptyConnection(const SocketAddress &server, Announce announce);
    ~EmptyConnection();
    EmptyConnection(const EmptyConnection &) = delete;
    EmptyConnection &operator=(const EmptyConnection &) = delete;

    // Returns as soon as the connection has been answered or has failed.
    ProbeConnection wait(std::chrono::milliseconds timeout);
    bool failed() const { return failed_; }

private:
    Fd socket_;
    Announce announce_;
    ProbeConnection state_ = ProbeConnection::none;
    bool failed_ = true;
};

} // namespace pg_ha
