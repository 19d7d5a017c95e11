// SPDX-License-Identifier: PostgreSQL
//
// One connection to a member, from dialing to the exit of its process, with its Backend. Its pool owns it, and lends it
// to one session at a time. In between, the link answers to the pool.
#pragma once

#include "router/cluster/cluster.hpp"
#include "router/io/cancellation.hpp"
#include "router/pool/backend.hpp"
#include "router/pool/pool.hpp"

namespace pg_ha::router {

class Link final : public Connection {
public:
    // Each of these calls may destroy the link.
    class Holder {
    public:
        virtual void link_dialed(Link &link, const Dialer::Result &result) = 0;
        virtual void link_received(Link &link, std::string_view bytes) = 0;
        virtual void link_closed(Link &link, bool in_order) = 0;
        virtual void drained() = 0;
        virtual void link_has_keys(Link &link) = 0;

    protected:
        ~Holder() = default;
    };

    Link(Cluster &cluster, PooledBackend &entry, ServerPointer server, const Address &address);
    ~Link() override;

    Backend backend;

    // Null returns the link to its pool.
    void lend(Holder *holder);

    // Sends the backend's output. SCRAM keys that its login waits for are computed in another thread.
    void flush();

    // A cancel request names a session, so only the request of a session that has ended can be cancelled later.
    void note_ended_session(std::uint64_t cancel_key, const std::string &tail) { cancel_key_ = {cancel_key, tail}; }

    void check_relogin() override;
    bool log_out() override;
    void cancel_request() override;

    [[nodiscard]] PooledBackend &entry() const { return entry_; }
    [[nodiscard]] const ServerPointer &server() const { return server_; }
    [[nodiscard]] bool is_dialing() const { return dialer_ != nullptr; }
    [[nodiscard]] Stream *stream() const { return stream_.stream.get(); }

private:
    void dialed(Dialer::Result result);
    void received(std::string_view bytes);
    void closed();

    Cluster &cluster_;
    PooledBackend &entry_;
    ServerPointer server_;
    Holder *holder_ = nullptr;
    std::unique_ptr<Dialer> dialer_;
    CloseStream stream_;
    Io::Operation derivation_;

    // After log_out().
    std::size_t discarded_bytes_ = 0;
    std::optional<std::pair<std::uint64_t, std::string>> cancel_key_;
    std::unique_ptr<Cancellation> cancellation_;
};

} // namespace pg_ha::router
