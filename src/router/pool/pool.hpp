// SPDX-License-Identifier: PostgreSQL
//
// The pools on one server: which client gets a backend next, when one more may start, and when one closes. No socket
// or clock is used here.
//
// A pool belongs to a database and role, and has the size. Its backends fall into groups, because clients with other
// startup options cannot share one. A waiter gets an idle backend of its group, or the permission to log in.
#pragma once

#include "pool_limits.hpp"
#include "router/protocol/digest.hpp"
#include "routing/messages.hpp"

#include <functional>
#include <list>
#include <memory>
#include <vector>

namespace pg_ha::router {

using Instant = std::chrono::steady_clock::time_point;

struct Group;
struct Pool;
class ServerPools;

// It holds a backend's connection while that is idle. Destroying it closes the connection.
struct IdleConnection {
    IdleConnection() = default;
    IdleConnection(const IdleConnection &) = delete;
    IdleConnection &operator=(const IdleConnection &) = delete;
    virtual ~IdleConnection() = default;
};

struct PooledBackend {
    enum class State { login, active, idle, kept }; // a kept one does not count toward the pool's size

    Group *group;
    State state;
    Instant opened;
    Instant since; // it was last lent or returned
    std::uint64_t client = 0;
    std::unique_ptr<IdleConnection> connection{};
    routing::ConnectionId id{};
    routing::Admitted admitted{};
    const char *reason_to_keep = nullptr;
    bool is_retired = false; // it closes instead of becoming idle
};

struct Waiter {
    enum class Need { any, existing_backend, new_backend };

    std::function<void(PooledBackend &)> grant;
    std::uint64_t client = 0;
    Need need = Need::any;
    bool is_urgent = false; // it goes first, also in a paused pool

    // While it waits.
    Group *group = nullptr;
    Instant since{};
    std::list<Waiter *>::iterator place{};
};

// Each client that uses a group holds a shared pointer to it.
struct Group {
    ServerPools &server;
    Pool &pool;
    bool is_read_only = false;
    std::weak_ptr<Group> self{};
    std::list<PooledBackend> backends{};
    std::vector<PooledBackend *> idle{}; // the longest idle first
    std::list<Waiter *> urgent{};
    std::list<Waiter *> queue{};
    std::size_t shared = 0;     // backends that are not kept
    Instant grows_at{};         // after a refused login
    Instant holds_back_until{}; // after a refused login of a group without backends
    Instant had_clients_at{};
    bool yields = false; // the next backend that returns closes, for another group
    bool needs_serving = false;

    [[nodiscard]] bool has_clients() const { return self.use_count() > 1; }
    [[nodiscard]] bool has_backend_to_lend() const;
};

struct Pool {
    std::size_t size = 0;
    std::size_t shared = 0;
    bool is_paused = false;
    std::map<std::pair<Digest, bool>, std::shared_ptr<Group>> groups{};
    std::uint64_t waits = 0;
    Instant::duration waited{};

    [[nodiscard]] routing::PoolFigures figures(Instant now) const;
};

// Which connections a server lacks. See routing::Status.
struct Shortage {
    bool is_full = false;
    std::uint32_t at_limit = 0;

    bool operator==(const Shortage &) const = default;
    [[nodiscard]] bool affects(const routing::Admitted &login) const {
        return is_full || (at_limit != 0 && (at_limit == login.role || at_limit == login.database));
    }
};

class ServerPools {
public:
    struct Context {
        const PoolLimits &limits;
        std::function<Instant()> now;
        std::function<bool(const std::string &database)> is_paused;

        // The caller must call serve() soon. No other method calls a waiter.
        std::function<void()> wants_serving;
    };

    explicit ServerPools(const Context &context) : context_(context) {}
    ServerPools(const ServerPools &) = delete;
    ServerPools &operator=(const ServerPools &) = delete;

    std::shared_ptr<Group> group(const PoolName &name, const Digest &sharing_key, bool read_only);

    // For the first logins of clients, whose pool is not known before. Few of them run at a time.
    const std::shared_ptr<Group> &first_logins() { return first_logins_; }

    // Each returns null if the client would have to wait.
    PooledBackend *take_idle(Group &group, std::uint64_t client);
    PooledBackend *begin_login(Group &group, std::uint64_t client);

    // Permits a login regardless of the limits.
    PooledBackend &add(Group &group, std::uint64_t client);

    void wait(Group &group, Waiter &waiter);
    void stop_waiting(Waiter &waiter);

    void finish_login(PooledBackend &backend, Group &group);
    void give_back(PooledBackend &backend);
    void remove(PooledBackend &backend);

    // Before remove(). `name` is null unless the server lacks connections.
    void note_refused_login(Group &group, const PoolName *name);

    // Such backends close, at once or when they return.
    void retire(const std::function<bool(const PoolName &, const PooledBackend &)> &is_affected);

    void serve();

    // Applies the limits that depend on time, and changed options.
    void tick(Shortage shortage);

    [[nodiscard]] const std::map<PoolName, Pool> &pools() const { return pools_; }
    [[nodiscard]] bool has_backend_to_lend(const PoolName &name) const;
    [[nodiscard]] bool is_unused() const;

private:
    // pool.cpp
    void take_limits(const PoolName &name, Pool &pool) const;
    void set_state(PooledBackend &backend, PooledBackend::State state);
    PooledBackend &lend(Group &group, std::uint64_t client);
    void grant(Waiter &waiter, PooledBackend &backend);
    void ask_for_growth();
    void serve_group(Group &group);
    void expire(Group &group);

    // pool_growth.cpp
    [[nodiscard]] std::size_t backends_max() const;
    [[nodiscard]] bool pool_has_room(const Group &group) const;
    [[nodiscard]] bool server_has_room() const;
    [[nodiscard]] std::vector<Group *> groups_of(const Pool *pool) const;
    bool make_room(Group &needy);
    bool take_from_others(const Group &needy, const std::vector<Group *> &among);
    void admit_first_logins();
    void grow();

    const Context &context_;
    std::map<PoolName, Pool> pools_;
    Pool no_pool_;
    std::shared_ptr<Group> first_logins_ = std::make_shared<Group>(Group{*this, no_pool_});
    std::size_t backends_ = 0;
    std::size_t connections_max_ = 0; // 0: not known yet
    Shortage shortage_;
    std::vector<Group *> unserved_;
    bool may_grow_ = false;
};

} // namespace pg_ha::router
