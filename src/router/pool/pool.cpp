// SPDX-License-Identifier: PostgreSQL
//
// The queues, and the life of a pooled backend.
#include "pool.hpp"

#include "router/protocol/invariant.hpp"

#include <utility>

namespace pg_ha::router {

namespace {

using namespace std::chrono_literals;

// A lock or a temporary table that lasts only a moment must not cost a new backend.
constexpr auto kept_after = 100ms;

// DROP DATABASE waits 5 s for other backends.
constexpr auto idle_without_clients_max = 2s;

constexpr auto idle_on_full_server_max = 100ms;

// The server is then asked again whether the backend could be replaced.
constexpr auto irreplaceable_for = 5s;

// A client may send a short request and disconnect without reading the answer.
constexpr auto abandoned_request_time = 1s;

// An idle backend that has not answered for so long has lost its connection.
constexpr auto leaving_time_max = 5s;

std::uint64_t microseconds_of(Instant::duration time) { return static_cast<std::uint64_t>(time / 1us); }

} // namespace

bool Group::has_abandoned(const routing::ConnectionId &id) const {
    return id != routing::ConnectionId() && std::ranges::any_of(backends, [&id](const PooledBackend &each) {
               return each.state == BackendState::abandoned && each.id == id;
           });
}

bool Pool::has_waiters() const {
    return std::ranges::any_of(groups, [](const auto &entry) { return entry.second->has_waiters(); });
}

routing::PoolFigures Pool::figures(Instant now) const {
    routing::PoolFigures sum{.size = static_cast<std::uint32_t>(size),
                             .waits = waits,
                             .waited_us = microseconds_of(waited),
                             .pinned_clients = pinned_clients,
                             .is_paused = is_paused};
    for (const auto &[key, group] : groups) {
        sum.clients += static_cast<std::uint32_t>(group.use_count() - 1);
        for (const std::list<Waiter *> *queue : {&group->urgent, &group->queue}) {
            sum.waiting += static_cast<std::uint32_t>(queue->size());
            if (!queue->empty())
                sum.longest_wait_us = std::max(sum.longest_wait_us, microseconds_of(now - queue->front()->since));
        }
        for (const PooledBackend &each : group->backends)
            if (each.state != BackendState::exiting)
                (each.state == BackendState::idle ? sum.idle
                 : each.reason_to_keep != nullptr ? sum.kept
                                                  : sum.active)++;
    }
    return sum;
}

const PooledBackend *Pool::reporter() const {
    const auto rank = [](const PooledBackend &backend) { return std::pair(backend.can_be_lent(), backend.opened); };
    const PooledBackend *best = nullptr;
    for (const Group *group : holders)
        for (const PooledBackend &each : group->backends)
            if (each.admitted.pid != 0 && each.state < BackendState::exiting &&
                (best == nullptr || rank(each) > rank(*best)))
                best = &each;
    return best;
}

// After a reload to session mode, the pool still has its sessions.
void ServerPools::take_limits(const PoolName &name, Pool &pool) const {
    const std::size_t size = context_.limits.size_for(name);
    pool.size = size != 0 ? size : context_.limits.size;
    pool.is_paused = context_.is_paused(name.database);
}

std::shared_ptr<Group> ServerPools::group(const PoolName &name, const Digest &sharing_key, bool read_only) {
    auto &[stored_name, pool] = *pools_.try_emplace(name).first;
    std::shared_ptr<Group> &found = pool.groups[{sharing_key, read_only}];
    if (!found) {
        pool.name = &stored_name;
        take_limits(name, pool);
        found = std::make_shared<Group>(Group{*this, pool, read_only, ++groups_made_});
        found->self = found;
    }
    found->had_clients_at = context_.now();
    return found;
}

bool ServerPools::can_make_room(const PoolName &name) const {
    const auto can_close = [](const PooledBackend &each) {
        return each.state == BackendState::exiting || (each.can_be_lent() && !each.irreplaceable_since);
    };
    const auto found = pools_.find(name);
    return found != pools_.end() && std::ranges::any_of(found->second.holders, [&](const Group *group) {
               return std::ranges::any_of(group->backends, can_close);
           });
}

bool ServerPools::is_unused() const {
    return pools_.empty() && first_logins_->backends.empty() && first_logins_.use_count() + unpooled_.use_count() == 2;
}

// ---- backends ----

PooledBackend &ServerPools::add(Group &group, std::uint64_t client) {
    PooledBackend &backend =
        group.backends.emplace_back(PooledBackend{&group, BackendState::login, context_.now(), context_.now(), client});
    backend.place = std::prev(group.backends.end());
    count(backend, 1);
    note_backends(group);
    return backend;
}

// Each change of a group's list of backends ends with this.
void ServerPools::note_backends(Group &group) {
    if (&group.pool == &no_pool_)
        return;
    if (group.backends.empty()) {
        std::erase(holders_, &group);
        std::erase(group.pool.holders, &group);
        group.yields = false;
    } else if (!std::ranges::contains(group.pool.holders, &group)) {
        holders_.push_back(&group);
        group.pool.holders.push_back(&group);
    }
    update_turn(group);
}

// Each change of a backend's group, state or exemption stands between a step of -1 and a step of 1.
void ServerPools::count(const PooledBackend &backend, int step) {
    Group &group = *backend.group;
    if (&group.pool == &no_pool_)
        return;
    const auto change = static_cast<std::size_t>(step);
    (backend.is_leaving() ? leaving_ : backends_) += change;
    if (backend.is_kept && !backend.is_leaving()) {
        kept_ += change;
        group.pool.kept += change;
    }
    if (backend.is_kept || (backend.irreplaceable_since && !is_injected(InjectedBug::irreplaceable_counted)))
        return;
    (backend.is_leaving() ? group.pool.leaving : group.pool.shared) += change;
    group.shared += backend.is_leaving() ? 0 : change;
}

void ServerPools::set_state(PooledBackend &backend, BackendState state) {
    count(backend, -1);
    if (backend.state == BackendState::idle)
        std::erase(backend.group->idle, &backend);
    backend.state = state;
    backend.since = context_.now();
    if (state == BackendState::idle) {
        backend.group->idle.push_back(&backend);
        backend.is_kept = false;
    }
    if (state != BackendState::active)
        backend.reason_to_keep = nullptr;
    count(backend, 1);
}

// The client's previous backend still has its state. Otherwise the warmest one serves, so that the others can expire.
PooledBackend &ServerPools::lend(Group &group, std::uint64_t client) {
    const auto own = std::find_if(group.idle.rbegin(), group.idle.rend(),
                                  [client](const PooledBackend *each) { return each->client == client; });
    PooledBackend &backend = own != group.idle.rend() ? **own : *group.idle.back();
    set_state(backend, BackendState::active);
    backend.client = client;
    return backend;
}

PooledBackend *ServerPools::take_idle(Group &group, std::uint64_t client) {
    return group.idle.empty() || group.has_waiters() ? nullptr : &lend(group, client);
}

void ServerPools::finish_login(PooledBackend &backend, Group &group) {
    connections_max_ = backend.admitted.connections_max;
    count(backend, -1);
    group.backends.splice(group.backends.end(), backend.group->backends, backend.place);
    note_backends(*std::exchange(backend.group, &group));
    backend.state = BackendState::active;
    count(backend, 1);
    note_backends(group);
    group.has_refused_password = false;
    group.logged_in_at = context_.now();
    ask_for_growth();
}

void ServerPools::give_back(PooledBackend &backend) {
    invariant(backend.state == BackendState::active, "a session gives back only a backend that it holds");
    Group &group = *backend.group;
    const bool yields = group.yields && !backend.irreplaceable_since;
    group.yields = group.yields && !yields;
    set_state(backend, BackendState::idle);
    if (backend.is_retired || group.pool.is_paused)
        return close(backend);
    if (yields || backend.is_expired)
        return close_if_replaceable(backend);
    const bool is_surplus = group.pool.shared > group.pool.size + (group.has_waiters() ? context_.limits.reserve : 0);
    if (!backend.irreplaceable_since && (is_surplus || backends_ > backends_max())) {
        // An idle backend of another group closes instead, if this group has no other.
        if (group.shared > 1 || !take_from_others(group, is_surplus ? group.pool.holders : holders_))
            return close_if_replaceable(backend);
    }
    if (group.asks_server)
        check(backend);
    offer(group);
}

// ---- closing ----

void ServerPools::check(PooledBackend &idle) {
    idle.group->asks_server = false;
    set_state(idle, BackendState::checking);
    idle.connection->check_relogin();
}

void ServerPools::close_if_replaceable(PooledBackend &idle) {
    if (!idle.group->has_clients() || !idle.connection || is_injected(InjectedBug::irreplaceable_closed))
        return close(idle);
    idle.is_unwanted = true;
    check(idle);
}

// Over a connection limit, the exits of several backends may admit a new client, but the sessions need one of them.
void ServerPools::finish_check(PooledBackend &backend, routing::Relogin answer) {
    Group &group = *backend.group;
    const bool is_last = std::ranges::count_if(group.backends, &PooledBackend::can_be_lent) == 1;
    const bool is_irreplaceable =
        answer == routing::Relogin::refused || (answer == routing::Relogin::over_limit && is_last);
    if ((backend.is_unwanted && !is_irreplaceable) || backend.is_retired || group.pool.is_paused ||
        !group.has_clients())
        return close(backend);
    count(backend, -1);
    backend.irreplaceable_since = is_irreplaceable ? std::optional(context_.now()) : std::nullopt;
    backend.is_expired = backend.is_unwanted = false;
    count(backend, 1);
    set_state(backend, BackendState::idle);
    offer(group);
    ask_for_growth();
}

void ServerPools::close(PooledBackend &backend) {
    const bool was_idle = backend.state == BackendState::idle || backend.is_leaving();
    const bool process_may_run = backend.connection && backend.connection->log_out();
    if (!process_may_run || backend.group == unpooled_.get() || is_injected(InjectedBug::abandoned_not_counted))
        return remove(backend);
    set_state(backend, was_idle ? BackendState::exiting : BackendState::abandoned);
}

void ServerPools::remove(PooledBackend &backend) {
    Group &group = *backend.group;
    set_state(backend, BackendState::exiting);
    count(backend, -1);
    group.backends.erase(backend.place);
    note_backends(group);
    if (&group != unpooled_.get())
        ask_for_growth();
}

void ServerPools::retire(const std::function<bool(const PoolName &, const PooledBackend &)> &is_affected) {
    std::vector<PooledBackend *> idle;
    for (Group *group : holders_) {
        for (PooledBackend &each : group->backends) {
            each.is_retired = each.is_retired || is_affected(*group->pool.name, each);
            if (each.is_retired && each.state == BackendState::idle)
                idle.push_back(&each);
        }
    }
    for (PooledBackend *each : idle)
        close(*each);
}

// ---- waiters ----

void ServerPools::wait(Group &group, Waiter &waiter) {
    std::list<Waiter *> &queue = waiter.is_urgent ? group.urgent : group.queue;
    waiter.group = &group;
    waiter.since = context_.now();
    waiter.place = queue.insert(waiter.has_lost_kept_backend ? queue.begin() : queue.end(), &waiter);
    if (group.backends.empty())
        update_turn(group);
    offer(group);
    if (group.shared == 0 || (group.pool.shared < group.pool.size && server_has_room()))
        ask_for_growth();
}

void ServerPools::offer(Group &group) {
    if (group.idle.empty() || !group.has_waiters() || group.needs_serving)
        return;
    group.needs_serving = true;
    unserved_.push_back(&group);
    context_.wants_serving();
}

void ServerPools::stop_waiting(Waiter &waiter) {
    Group &group = *std::exchange(waiter.group, nullptr);
    (waiter.is_urgent ? group.urgent : group.queue).erase(waiter.place);
    if (group.backends.empty())
        update_turn(group);
    group.pool.waits++;
    group.pool.waited += context_.now() - waiter.since;
}

void ServerPools::grant(Waiter &waiter, PooledBackend &backend) {
    stop_waiting(waiter);
    waiter.grant(backend);
}

void ServerPools::ask_for_growth() {
    may_grow_ = true;
    context_.wants_serving();
}

void ServerPools::serve_group(Group &group) {
    while (!group.idle.empty() && group.has_waiters()) {
        Waiter &next = *(group.urgent.empty() ? group.queue : group.urgent).front();
        const bool replaces = next.need == Waiter::Need::new_backend;
        if (replaces)
            close(*group.idle.front());
        grant(next, replaces ? add(group, next.client) : lend(group, next.client));
    }
    group.needs_serving = false;
}

void ServerPools::serve() {
    while (!unserved_.empty()) {
        Group *group = unserved_.back();
        unserved_.pop_back();
        serve_group(*group);
    }
    if (std::exchange(may_grow_, false))
        grow();
}

// ---- time ----

// The spared backend does not close for its age or idleness. It may be null.
void ServerPools::expire(Group &group, const PooledBackend *spared) {
    const PoolLimits &limits = context_.limits;
    const Instant now = context_.now();
    for (PooledBackend &each : group.backends) {
        // Backends that have started together, as after a failover, do not close together.
        const Instant::duration lifetime = Instant::duration(limits.lifetime) / 1000 * (1000 - each.id.low % 100);
        const bool is_old = limits.lifetime > 0s && now - each.opened >= lifetime && &each != spared;
        each.is_expired = each.irreplaceable_since ? now - *each.irreplaceable_since >= irreplaceable_for : is_old;
        if (each.reason_to_keep != nullptr && !each.is_kept && now - each.since >= kept_after) {
            count(each, -1);
            each.is_kept = true;
            count(each, 1);
        }
    }
    const Pool &pool = group.pool;
    for (PooledBackend *each : std::vector(group.idle)) {
        const Instant::duration idle = now - each->since;
        const bool is_unused = (limits.idle_timeout > 0s && idle >= limits.idle_timeout) ||
                               now - group.had_clients_at >= idle_without_clients_max;
        const bool is_unwanted = pool.shared > pool.size ||
                                 (is_unused && pool.shared > limits.min_size && each != spared) ||
                                 (shortage_.affects(each->admitted) && idle >= idle_on_full_server_max);
        if (pool.is_paused)
            close(*each);
        else if (each->is_expired || (each->irreplaceable_since ? !group.has_clients() : is_unwanted))
            close_if_replaceable(*each);
    }
}

// As on a direct connection, a request outlives its client, unless another client needs its backend's place.
void ServerPools::watch_exits(Group &group, bool server_answers) {
    const auto has_waiters = [](const auto &entry) { return entry.second.has_waiters(); };
    const auto place_is_needed = [&](const PooledBackend &backend) {
        return group.pool.is_paused || shortage_.affects(backend.admitted) ||
               (server_has_room() ? group.pool.has_waiters() : std::ranges::any_of(pools_, has_waiters));
    };
    for (auto next = group.backends.begin(); next != group.backends.end();) {
        PooledBackend &each = *next++;
        const Instant::duration time = context_.now() - each.since;
        const bool is_abandoned = each.state == BackendState::abandoned;
        // A server that has just returned serves sessions before the router's status connection is back.
        const bool is_lost =
            (is_abandoned || each.state == BackendState::exiting) && !server_answers && time >= abandoned_request_time;
        if (is_lost || (each.is_leaving() && time >= leaving_time_max)) {
            remove(each);
        } else if (is_abandoned && time >= abandoned_request_time && place_is_needed(each) &&
                   !is_injected(InjectedBug::abandoned_not_cancelled)) {
            each.since = context_.now();
            each.connection->cancel_request();
        }
    }
}

void ServerPools::tick(Shortage shortage, bool server_answers) {
    shortage_ = shortage;
    watch_exits(*first_logins_, server_answers);
    for (auto &[name, pool] : pools_) {
        take_limits(name, pool);
        // Without a backend, the pool could not tell the server of its pinned clients.
        const PooledBackend *reporter = pool.reporter();
        pool.pinned_clients = reporter != nullptr ? context_.pinned_clients(name, reporter->admitted.server_start) : 0;
        for (const auto &[key, group] : pool.groups) {
            if (group->has_clients())
                group->had_clients_at = context_.now();
            expire(*group, pool.pinned_clients != 0 ? reporter : nullptr);
            watch_exits(*group, server_answers);
            update_turn(*group); // a pause may have begun or ended
        }
        std::erase_if(pool.groups, [](const auto &entry) {
            return !entry.second->has_clients() && entry.second->backends.empty() && !entry.second->needs_serving;
        });
    }
    std::erase_if(pools_, [](const auto &entry) { return entry.second.groups.empty(); });
    ask_for_growth();
}

} // namespace pg_ha::router
