// SPDX-License-Identifier: PostgreSQL
//
// One connection to a member, from dialing to closing. In a pool, it passes from one owner to the next.
#pragma once

#include "router/cluster/cluster.hpp"
#include "router/protocol/scram.hpp"

namespace pg_ha::router {

class Link {
public:
    // Each of these calls may destroy the link.
    class Owner {
    public:
        virtual void link_connected(Link & /*link*/, const Channel & /*channel*/) {}
        virtual void link_not_connected(Link & /*link*/, const std::string & /*reason*/) {}
        virtual void link_received(Link &link, std::string_view bytes) = 0;
        virtual void link_closed(Link &link, bool in_order) = 0;
        virtual void link_drained() {}

    protected:
        ~Owner() = default;
    };

    Link(Cluster &cluster, Owner &owner) : cluster_(cluster), owner_(&owner) {}
    Link(const Link &) = delete;
    Link &operator=(const Link &) = delete;

    // Each owner gets the other's link.
    static void exchange(std::unique_ptr<Link> &one, std::unique_ptr<Link> &other);

    // False if the server is null, or no longer a member.
    bool open(const ServerPointer &server);
    void close();

    // Computes the SCRAM keys of this connection's login in another thread, unless that has begun. close() cancels it.
    void derive_keys(const std::shared_ptr<Derivation> &derivation, std::function<void()> done);

    const ServerPointer &server() const { return server_; }
    bool is_dialing() const { return dialer_ != nullptr; }
    Stream *stream() const { return stream_.stream.get(); }

private:
    void dialed(Dialer::Result result);

    Cluster &cluster_;
    Owner *owner_;
    ServerPointer server_;
    std::unique_ptr<Dialer> dialer_;
    CloseStream stream_;
    Io::Operation job_;
};

} // namespace pg_ha::router
