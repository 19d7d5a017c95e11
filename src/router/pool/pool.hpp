// SPDX-License-Identifier: PostgreSQL
//
// The pools on one server: which client gets a backend next, when one more may start, and when one closes. No socket
// or clock is used here.
//
// A pool belongs to a database and role, and has the size. Its backends fall into groups, because clients with other
// startup options cannot share one. A waiter gets an idle backend of its group, or the permission to log in.
//
// The limits count the server's processes, so a closed backend counts until its process has exited. Open sessions must
// not lose their last backend to a login that fails, so the pool asks the server before it closes an idle one.
#pragma once

#include "pool_limits.hpp"
#include "router/protocol/digest.hpp"
#include "routing/messages.hpp"

#include <algorithm>
#include <flat_set>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <vector>

namespace pg_ha::router {

using Instant = std::chrono::steady_clock::time_point;

struct Group;
struct Pool;
class ServerPools;

// A backend's connection, as its pool uses it while no client holds it. Destroying it closes the socket.
class Connection {
public:
    virtual ~Connection() = default;

    // Asks the server whether a new login could replace this backend. ServerPools::finish_check() follows.
    virtual void check_relogin() = 0;

    // Returns true if the server's process may still run. ServerPools::remove() then follows its exit.
    virtual bool log_out() = 0;

    // Cancels the request that a client has left behind.
    virtual void cancel_request() = 0;
};

enum class BackendState {
    login,
    active,
    idle,
    checking,  // it was idle, and asks the server whether a new login could replace it
    exiting,   // it was idle, so its process exits at once
    abandoned, // its client has closed it, and its process may run a request for a long time
};

struct PooledBackend {
    Group *group;
    BackendState state;
    Instant opened;
    Instant since; // it was last lent, returned, closed or cancelled
    std::uint64_t client = 0;
    std::list<PooledBackend>::iterator place{};
    std::unique_ptr<Connection> connection{};
    routing::ConnectionId id{};
    routing::Admitted admitted{};
    const char *reason_to_keep = nullptr;
    bool is_untracked = false; // see routing::Untracked

    // Neither of these counts toward the pool's size: a backend that its client keeps, and one that its group's
    // sessions could not replace when the server was last asked.
    bool is_kept = false;
    std::optional<Instant> irreplaceable_since{};

    // Both close instead of becoming idle, but an expired backend only if it can be replaced.
    bool is_retired = false;
    bool is_expired = false;

    // While it is checking: the pool wants to close it.
    bool is_unwanted = false;

    [[nodiscard]] bool is_leaving() const { return state == BackendState::checking || state == BackendState::exiting; }
    [[nodiscard]] bool can_be_lent() const {
        return state >= BackendState::active && state <= BackendState::checking && !is_retired && !is_kept;
    }
};

struct Waiter {
    enum class Need { any, existing_backend, new_backend };

    std::function<void(PooledBackend &)> grant;
    std::uint64_t client = 0;
    Need need = Need::any;
    bool is_urgent = false;             // it goes first, also in a paused pool
    bool has_lost_kept_backend = false; // only if it is urgent

    // While it waits.
    Group *group = nullptr;
    Instant since{};
    std::list<Waiter *>::iterator place{};
};

// A group's place in the order of logins. The group with the fewest backends is first, and then the longest wait.
struct Turn {
    std::size_t shared;
    Instant since;
    std::uint64_t group_number;
    Group *group;
    Pool *pool;
    bool is_ordinary; // the group has no backend, and no right to exceed its pool's size

    auto operator<=>(const Turn &) const = default;
};

// Each client that uses a group holds a shared pointer to it.
struct Group {
    ServerPools &server;
    Pool &pool;
    bool is_read_only = false;
    std::uint64_t number = 0;
    std::weak_ptr<Group> self{};
    std::list<PooledBackend> backends{};
    std::vector<PooledBackend *> idle{}; // the longest idle first
    std::list<Waiter *> urgent{};
    std::list<Waiter *> queue{};
    std::size_t shared = 0;     // backends that count toward the pool's size, and are not leaving
    Instant grows_at{};         // after a refused login
    Instant holds_back_until{}; // after a refused login of a group without backends
    Instant had_clients_at{};
    Instant logged_in_at{};
    std::optional<Turn> turn{};
    bool yields = false; // the next backend that returns closes, for another group
    bool needs_serving = false;

    // The server has refused the group's password, so the group does not grow while it has a backend.
    bool has_refused_password = false;

    // After a refused login, the next backend that returns asks the server whether another attempt is worthwhile.
    bool asks_server = false;

    [[nodiscard]] bool has_clients() const { return self.use_count() > 1; }
    [[nodiscard]] bool has_abandoned(const routing::ConnectionId &id) const;
    [[nodiscard]] bool has_waiters() const { return !queue.empty() || !urgent.empty(); }
    [[nodiscard]] bool has_backend_to_lend() const {
        return std::ranges::any_of(backends, &PooledBackend::can_be_lent);
    }
};

struct Pool {
    const PoolName *name = nullptr;
    std::size_t size = 0;
    std::size_t shared = 0;
    std::size_t kept = 0;
    std::size_t leaving = 0; // no login takes their places before their processes have exited
    bool is_paused = false;
    std::map<std::pair<Digest, bool>, std::shared_ptr<Group>> groups{};
    std::vector<Group *> holders{}; // the groups that have a backend
    std::uint64_t exhausted_in = 0; // see ServerPools::grow()
    std::uint64_t waits = 0;
    Instant::duration waited{};
    std::uint32_t pinned_clients = 0; // see routing::PoolFigures

    [[nodiscard]] bool has_waiters() const;
    [[nodiscard]] routing::PoolFigures figures(Instant now) const;

    // Returns the backend whose ID the pool's report names, or null. It is the newest one, if possible a shared one.
    [[nodiscard]] const PooledBackend *reporter() const;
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
        std::function<std::uint32_t(const PoolName &, std::uint64_t server_start)> pinned_clients;

        // The caller must call serve() soon. No other method calls a waiter.
        std::function<void()> wants_serving;
    };

    explicit ServerPools(const Context &context) : context_(context) {}
    ServerPools(const ServerPools &) = delete;
    ServerPools &operator=(const ServerPools &) = delete;

    std::shared_ptr<Group> group(const PoolName &name, const Digest &sharing_key, bool read_only);

    // For the first logins of clients, whose pool is not known before. Few of them run at a time.
    const std::shared_ptr<Group> &first_logins() { return first_logins_; }

    // For sessions in session mode. It has no limits, and its backends are never given back.
    const std::shared_ptr<Group> &unpooled() { return unpooled_; }

    // Each returns null if the client would have to wait.
    PooledBackend *take_idle(Group &group, std::uint64_t client);
    PooledBackend *begin_login(Group &group, std::uint64_t client);

    // Permits a login regardless of the limits.
    PooledBackend &add(Group &group, std::uint64_t client);

    void wait(Group &group, Waiter &waiter);
    void stop_waiting(Waiter &waiter);

    void finish_login(PooledBackend &backend, Group &group);
    void give_back(PooledBackend &backend);
    void finish_check(PooledBackend &backend, routing::Relogin answer);

    // The first logs out. The backend counts until its process has exited, which the second reports.
    void close(PooledBackend &backend);
    void remove(PooledBackend &backend);

    // Before close(). `name` is null unless the server lacks connections.
    void note_refused_login(Group &group, const PoolName *name);

    // Such backends close, at once or when they return.
    void retire(const std::function<bool(const PoolName &, const PooledBackend &)> &is_affected);

    void serve();

    // Applies the limits that depend on time, and changed options. A server that does not answer reports no exits.
    void tick(Shortage shortage, bool server_answers);

    [[nodiscard]] const std::map<PoolName, Pool> &pools() const { return pools_; }

    // True if a backend of this pool can make room for a new client's login, now or when it returns or has exited.
    [[nodiscard]] bool can_make_room(const PoolName &name) const;
    [[nodiscard]] bool is_unused() const;

private:
    // pool.cpp
    void take_limits(const PoolName &name, Pool &pool) const;
    void count(const PooledBackend &backend, int step);
    void note_backends(Group &group);
    void set_state(PooledBackend &backend, BackendState state);
    void check(PooledBackend &idle);
    void close_if_replaceable(PooledBackend &idle);
    void offer(Group &group);
    PooledBackend &lend(Group &group, std::uint64_t client);
    void grant(Waiter &waiter, PooledBackend &backend);
    void ask_for_growth();
    void serve_group(Group &group);
    void expire(Group &group, const PooledBackend *spared);
    void watch_exits(Group &group, bool server_answers);

    // pool_growth.cpp
    [[nodiscard]] std::size_t configured_max() const;
    [[nodiscard]] std::size_t spare_places() const { return configured_max() / 20 + 1; }
    [[nodiscard]] std::size_t backends_max() const;
    [[nodiscard]] std::size_t size_for(const Group &group) const;
    [[nodiscard]] bool pool_has_room(const Group &group) const { return group.pool.shared < size_for(group); }
    [[nodiscard]] bool server_has_room() const { return backends_ < backends_max(); }
    void update_turn(Group &group);
    bool make_room(Group &needy);
    bool take_from_others(const Group &needy, const std::vector<Group *> &among);
    bool take_irreplaceable(std::vector<Group *> groups);
    void admit_first_logins();
    void grow();

    const Context &context_;
    std::map<PoolName, Pool> pools_;
    Pool no_pool_;
    std::shared_ptr<Group> first_logins_ = std::make_shared<Group>(Group{*this, no_pool_});
    std::shared_ptr<Group> unpooled_ = std::make_shared<Group>(Group{*this, no_pool_});

    // Of all pools. The first includes the second, but not the third.
    std::size_t backends_ = 0;
    std::size_t kept_ = 0;
    std::size_t leaving_ = 0;

    // Thousands of groups can wait for a few backends, so only tick() visits all groups.
    std::vector<Group *> holders_;
    std::flat_set<Turn> turns_;
    std::uint64_t groups_made_ = 0;
    std::uint64_t rounds_ = 0;  // of grow()
    std::uint64_t takings_ = 0; // how often a group has had to close or yield a backend

    std::size_t connections_max_ = 0; // 0: not known yet
    Shortage shortage_;
    std::vector<Group *> unserved_;
    bool may_grow_ = false;
};

} // namespace pg_ha::router
