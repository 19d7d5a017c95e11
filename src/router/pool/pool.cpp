// SPDX-License-Identifier: PostgreSQL
//
// The queues, and the life of a pooled backend.
#include "pool.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

using namespace std::chrono_literals;
using State = PooledBackend::State;

// A lock or a temporary table that lasts only a moment must not cost a new backend.
constexpr auto kept_after = 100ms;

// DROP DATABASE waits 5 s for other backends.
constexpr auto idle_without_clients_max = 2s;

constexpr auto idle_on_full_server_max = 100ms;

std::uint64_t microseconds_of(Instant::duration time) { return static_cast<std::uint64_t>(time / 1us); }

} // namespace

bool Group::has_backend_to_lend() const {
    return std::ranges::any_of(backends, [](const PooledBackend &each) {
        return (each.state == State::idle || each.state == State::active) && !each.is_retired;
    });
}

routing::PoolFigures Pool::figures(Instant now) const {
    routing::PoolFigures sum{
        .size = static_cast<std::uint32_t>(size), .waits = waits, .waited_us = microseconds_of(waited)};
    for (const auto &[key, group] : groups) {
        sum.clients += static_cast<std::uint32_t>(group.use_count() - 1);
        for (const std::list<Waiter *> *queue : {&group->urgent, &group->queue}) {
            sum.waiting += static_cast<std::uint32_t>(queue->size());
            if (!queue->empty())
                sum.longest_wait_us = std::max(sum.longest_wait_us, microseconds_of(now - queue->front()->since));
        }
        for (const PooledBackend &each : group->backends)
            (each.state == State::idle ? sum.idle : each.reason_to_keep != nullptr ? sum.kept : sum.active)++;
    }
    return sum;
}

// After a reload to session mode, the pool still has its sessions.
void ServerPools::take_limits(const PoolName &name, Pool &pool) const {
    const std::size_t size = context_.limits.size_for(name);
    pool.size = size != 0 ? size : context_.limits.size;
    pool.is_paused = context_.is_paused(name.database);
}

std::shared_ptr<Group> ServerPools::group(const PoolName &name, const Digest &sharing_key, bool read_only) {
    Pool &pool = pools_[name];
    std::shared_ptr<Group> &found = pool.groups[{sharing_key, read_only}];
    if (!found) {
        take_limits(name, pool);
        found = std::make_shared<Group>(Group{*this, pool, read_only});
        found->self = found;
    }
    found->had_clients_at = context_.now();
    return found;
}

bool ServerPools::has_backend_to_lend(const PoolName &name) const {
    const auto found = pools_.find(name);
    return found != pools_.end() && std::ranges::any_of(groups_of(&found->second), &Group::has_backend_to_lend);
}

bool ServerPools::is_unused() const { return pools_.empty() && backends_ == 0 && first_logins_.use_count() == 1; }

// ---- backends ----

PooledBackend &ServerPools::add(Group &group, std::uint64_t client) {
    backends_++;
    PooledBackend &backend =
        group.backends.emplace_back(PooledBackend{&group, State::kept, context_.now(), context_.now(), client});
    set_state(backend, State::login);
    return backend;
}

void ServerPools::set_state(PooledBackend &backend, State state) {
    Group &group = *backend.group;
    const State before = std::exchange(backend.state, state);
    for (std::size_t *count : {&group.shared, &group.pool.shared})
        *count = *count + (before == State::kept ? 1 : 0) - (state == State::kept ? 1 : 0);
    if (before == State::idle)
        std::erase(group.idle, &backend);
    if (state == State::idle)
        group.idle.push_back(&backend);
}

// The client's previous backend still has its state. Otherwise the warmest one serves, so that the others can expire.
PooledBackend &ServerPools::lend(Group &group, std::uint64_t client) {
    const auto own = std::find_if(group.idle.rbegin(), group.idle.rend(),
                                  [client](const PooledBackend *each) { return each->client == client; });
    PooledBackend &backend = own != group.idle.rend() ? **own : *group.idle.back();
    set_state(backend, State::active);
    backend.since = context_.now();
    backend.client = client;
    return backend;
}

PooledBackend *ServerPools::take_idle(Group &group, std::uint64_t client) {
    return group.idle.empty() || !group.queue.empty() || !group.urgent.empty() ? nullptr : &lend(group, client);
}

void ServerPools::finish_login(PooledBackend &backend, Group &group) {
    connections_max_ = backend.admitted.connections_max;
    std::list<PooledBackend> &from = backend.group->backends;
    set_state(backend, State::kept);
    group.backends.splice(group.backends.end(), from, std::ranges::find_if(from, [&backend](const PooledBackend &each) {
                              return &each == &backend;
                          }));
    backend.group = &group;
    set_state(backend, State::active);
    ask_for_growth();
}

void ServerPools::give_back(PooledBackend &backend) {
    Group &group = *backend.group;
    set_state(backend, State::idle);
    backend.since = context_.now();
    backend.reason_to_keep = nullptr;
    const bool has_waiters = !group.queue.empty() || !group.urgent.empty();
    const bool is_surplus = group.pool.shared > group.pool.size + (has_waiters ? context_.limits.reserve : 0);
    if (std::exchange(group.yields, false) || backend.is_retired || group.pool.is_paused)
        return remove(backend);
    if (is_surplus || backends_ - first_logins_->backends.size() > backends_max()) {
        // An idle backend of another group closes instead, if this group has no other.
        if (group.shared > 1 || !take_from_others(group, groups_of(is_surplus ? &group.pool : nullptr)))
            return remove(backend);
    }
    if (has_waiters && !std::exchange(group.needs_serving, true)) {
        unserved_.push_back(&group);
        context_.wants_serving();
    }
}

void ServerPools::remove(PooledBackend &backend) {
    set_state(backend, State::kept);
    backends_--;
    backend.group->backends.remove_if([address = &backend](const PooledBackend &each) { return &each == address; });
    ask_for_growth();
}

void ServerPools::retire(const std::function<bool(const PoolName &, const PooledBackend &)> &is_affected) {
    std::vector<PooledBackend *> idle;
    for (auto &[name, pool] : pools_) {
        for (Group *group : groups_of(&pool)) {
            for (PooledBackend &each : group->backends) {
                each.is_retired = each.is_retired || is_affected(name, each);
                if (each.is_retired && each.state == State::idle)
                    idle.push_back(&each);
            }
        }
    }
    for (PooledBackend *each : idle)
        remove(*each);
}

// ---- waiters ----

void ServerPools::wait(Group &group, Waiter &waiter) {
    std::list<Waiter *> &queue = waiter.is_urgent ? group.urgent : group.queue;
    waiter.group = &group;
    waiter.since = context_.now();
    waiter.place = queue.insert(queue.end(), &waiter);
    if (!group.idle.empty() && !std::exchange(group.needs_serving, true)) {
        unserved_.push_back(&group);
        context_.wants_serving();
    }
    if (group.shared == 0 || &group == first_logins_.get() ||
        (group.pool.shared < group.pool.size && server_has_room()))
        ask_for_growth();
}

void ServerPools::stop_waiting(Waiter &waiter) {
    Group &group = *std::exchange(waiter.group, nullptr);
    (waiter.is_urgent ? group.urgent : group.queue).erase(waiter.place);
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
    while (!group.idle.empty() && !(group.urgent.empty() && group.queue.empty())) {
        Waiter &next = *(group.urgent.empty() ? group.queue : group.urgent).front();
        const bool replaces = next.need == Waiter::Need::new_backend;
        if (replaces)
            remove(*group.idle.front());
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

void ServerPools::expire(Group &group) {
    const PoolLimits &limits = context_.limits;
    const Instant now = context_.now();
    for (PooledBackend &each : group.backends) {
        // Backends that have started together, as after a failover, do not close together.
        const Instant::duration lifetime = Instant::duration(limits.lifetime) / 1000 * (1000 - each.id.low % 100);
        each.is_retired = each.is_retired || (limits.lifetime > 0s && now - each.opened >= lifetime);
        if (each.state == State::active && each.reason_to_keep != nullptr && now - each.since >= kept_after)
            set_state(each, State::kept);
    }
    const Pool &pool = group.pool;
    for (PooledBackend *each : std::vector(group.idle)) {
        const Instant::duration idle = now - each->since;
        const bool is_unused = (limits.idle_timeout > 0s && idle >= limits.idle_timeout) ||
                               now - group.had_clients_at >= idle_without_clients_max;
        if (each->is_retired || pool.is_paused || pool.shared > pool.size ||
            (is_unused && pool.shared > limits.min_size) ||
            (shortage_.affects(each->admitted) && idle >= idle_on_full_server_max))
            remove(*each);
    }
}

void ServerPools::tick(Shortage shortage) {
    shortage_ = shortage;
    for (auto &[name, pool] : pools_) {
        take_limits(name, pool);
        for (const auto &[key, group] : pool.groups) {
            if (group->has_clients())
                group->had_clients_at = context_.now();
            expire(*group);
        }
        std::erase_if(pool.groups, [](const auto &entry) {
            return !entry.second->has_clients() && entry.second->backends.empty() && !entry.second->needs_serving;
        });
    }
    std::erase_if(pools_, [](const auto &entry) { return entry.second.groups.empty(); });
    ask_for_growth();
}

} // namespace pg_ha::router
