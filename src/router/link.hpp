// SPDX-License-Identifier: PostgreSQL
//
// One connection of a session to a member, from dialing to closing. It keeps the member's count of sessions.
#pragma once

#include "router/cluster/cluster.hpp"
#include "router/protocol/scram.hpp"

namespace pg_ha::router {

class Link {
public:
    struct Handlers {
        std::function<void(const Channel &)> connected;
        std::function<void(const std::string &reason)> dial_failed; // the link is closed by then
        std::function<void(std::string_view)> received;
        std::function<void(bool in_order)> closed;
        std::function<void()> changed; // after each of the others, and when the backlog has been sent
    };

    Link(Cluster &cluster, bool read_only) : cluster_(cluster), read_only_(read_only) {}
    Link(const Link &) = delete;
    Link &operator=(const Link &) = delete;
    ~Link() { close(); }

    // False if the server is null, or no longer a member.
    bool open(const ServerPointer &server, Handlers handlers);
    void close();

    // Computes the SCRAM keys of this connection's login in another thread, unless that has begun. close() cancels it.
    void derive_keys(const std::shared_ptr<Derivation> &derivation, std::function<void()> done);

    const ServerPointer &server() const { return server_; }
    bool is_dialing() const { return dialer_ != nullptr; }
    Stream *stream() const { return stream_.stream.get(); }

private:
    void dialed(Dialer::Result result, const Handlers &handlers);

    Cluster &cluster_;
    bool read_only_;
    ServerPointer server_;
    std::unique_ptr<Dialer> dialer_;
    CloseStream stream_;
    std::shared_ptr<Workers::Job> job_;
};

} // namespace pg_ha::router
