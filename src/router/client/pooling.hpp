// SPDX-License-Identifier: PostgreSQL
//
// The pools of a router on all servers, with the logins that it can repeat and the figures that it reports.
#pragma once

#include "router/cluster/cluster.hpp"
#include "router/pool/pool.hpp"
#include "router/session/client_login.hpp"
#include "work_ledger.hpp"

namespace pg_ha::router {

class Pooling {
public:
    explicit Pooling(Cluster &cluster);

    [[nodiscard]] Cluster &cluster() const { return cluster_; }
    [[nodiscard]] Instant now() const { return cluster_.io().now(); }
    ServerPools &on(const ServerPointer &server) { return servers_.try_emplace(server, context_).first->second; }
    [[nodiscard]] const std::map<ServerPointer, ServerPools, ServerOrder> &servers() const { return servers_; }
    void
    for_each_backend(const std::function<void(const Server &, const PoolName &, const PooledBackend &)> &visit) const;

    WorkLedger &work() { return work_; }
    [[nodiscard]] const WorkLedger &work() const { return work_; }

    std::uint64_t new_cancel_key();

    // A client's PoolClient::pinned_to() has changed from one value to the other.
    void change_pin(const PoolName &name, std::uint64_t from, std::uint64_t to);

    // By Identity::login_key().
    void remember(const Server &server, const std::string &login, std::shared_ptr<Admission> admission);
    [[nodiscard]] std::shared_ptr<Admission> admission(const Server &server, const std::string &login) const;

    // The passwords of open sessions that a server has refused. A refusal holds until the next failover, or until a
    // client logs in with that password.
    void note_refusal(const Server &server, const Identity &session, const Error &error);
    void forget_refusals(const Identity &client);
    [[nodiscard]] const Error *refusal(const Server &server, const Identity &session) const;

    // An empty name means all databases.
    void pause(const std::string &database);
    void resume(const std::string &database);
    void reconnect(const std::string &database);
    [[nodiscard]] bool is_paused(const std::string &database) const {
        return paused_.contains("") || paused_.contains(database);
    }

    void follow_topology();
    void tick();

private:
    struct Remembered {
        std::string login;
        std::shared_ptr<Admission> admission;
        Instant until;
        ShareOfTotal bytes;
    };

    std::uint32_t random_number();
    [[nodiscard]] std::uint32_t pinned_clients(const PoolName &name, std::uint64_t server_start) const;
    void schedule_serving();
    void report_to(const ServerPointer &server, ServerPools &pools);

    Cluster &cluster_;
    ServerPools::Context context_;
    std::map<ServerPointer, ServerPools, ServerOrder> servers_;
    bool serving_is_scheduled_ = false;
    std::size_t admission_bytes_ = 0;
    std::map<std::pair<const Server *, std::size_t>, Remembered> admissions_;

    // By the credentials, and then by the server's number and term.
    std::map<Digest, std::map<std::pair<std::uint64_t, std::uint32_t>, Error>> refusals_;

    // By the pool and the server's start, because a client forgets its server while the router knows no primary.
    std::multiset<std::pair<PoolName, std::uint64_t>> pinned_clients_;

    std::set<std::string> paused_;
    WorkLedger work_;
    Instant period_began_ = now();
    Instant reported_at_;
    std::uint32_t router_id_ = random_number();
    std::uint32_t clients_ = router_id_;
};

} // namespace pg_ha::router
