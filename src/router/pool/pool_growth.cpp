// SPDX-License-Identifier: PostgreSQL
//
// Which group may start another backend. At a limit, the groups that have waiters move toward equal shares.
#include "pool.hpp"

namespace pg_ha::router {

namespace {

using namespace std::chrono_literals;

// A client that is slow to authenticate stops counting, so that it cannot block the others.
constexpr std::ptrdiff_t first_logins_max = 4;
constexpr auto first_login_counts_for = 250ms;

constexpr auto trial_login_time_max = 1s;

// As PgBouncer's reserve_pool_timeout.
constexpr auto reserve_after = 5s;

// A backend that is idle only between two transactions is not worth a new login in another group.
constexpr auto spare_after = 100ms;

Waiter *next_to_log_in(const Group &group) {
    for (Waiter *each : group.urgent)
        if (each->need != Waiter::Need::existing_backend)
            return each;
    return group.queue.empty() || group.pool.is_paused ? nullptr : group.queue.front();
}

bool is_starved(const Group &group, Instant now) {
    const Waiter *next = next_to_log_in(group);
    return next != nullptr && now - next->since >= reserve_after;
}

// A backend asks the server again only between transactions, so a long transaction outdates its answer.
bool expects_refusal(const Group &group, Instant now) {
    return std::ranges::any_of(group.backends, [&](const PooledBackend &each) {
        const bool is_outdated = each.state == BackendState::active && now - each.since >= reserve_after;
        return each.can_be_lent() && (group.has_refused_password || (each.irreplaceable_since && !is_outdated));
    });
}

// The role's password may have changed since the group's last login, and one refusal is enough to learn that.
bool awaits_trial_login(const Group &group, Instant now) {
    const auto is_trial = [now](const PooledBackend &each) {
        return each.state == BackendState::login && now - each.opened < trial_login_time_max;
    };
    return now > group.logged_in_at && group.has_backend_to_lend() && std::ranges::any_of(group.backends, is_trial);
}

bool is_held_back(const Group &group, Instant now) {
    return now < std::max(group.grows_at, group.holds_back_until) || expects_refusal(group, now) ||
           awaits_trial_login(group, now);
}

bool replaces_kept_backend(const Group &group) {
    return !group.urgent.empty() && group.urgent.front()->has_lost_kept_backend;
}

auto value_of(const PooledBackend &idle) {
    return std::tuple(idle.group->has_clients(), idle.group->shared == 1, idle.since);
}

} // namespace

// A tenth stays free for first logins and for direct connections.
std::size_t ServerPools::configured_max() const {
    const std::size_t of_server = connections_max_ != 0 ? connections_max_ : SIZE_MAX;
    const std::size_t wanted = context_.limits.backends_max;
    return wanted != 0 ? std::min(wanted, of_server) : std::max<std::size_t>(of_server - of_server / 10 - 1, 1);
}

// Kept backends never yield. If they have nearly all places, a few more are left for the other pools.
std::size_t ServerPools::backends_max() const {
    return std::clamp(kept_ + spare_places(), configured_max(), configured_max() + spare_places());
}

// A kept backend did not count toward the size, so neither does the login that replaces it. All shared backends may be
// waiting for that client's prepared transaction.
std::size_t ServerPools::size_for(const Group &group) const {
    if (replaces_kept_backend(group))
        return SIZE_MAX;
    return group.pool.size + (is_starved(group, context_.now()) ? context_.limits.reserve : 0);
}

// The queue of a group with backends changes with each transaction, so only grow() keeps the turn of such a group true.
void ServerPools::update_turn(Group &group) {
    std::optional<Turn> turn;
    if (const Waiter *next = next_to_log_in(group); next != nullptr && &group.pool != &no_pool_) {
        const bool is_ordinary = group.backends.empty() && !replaces_kept_backend(group);
        turn = Turn{group.shared, next->since, group.number, &group, &group.pool, is_ordinary};
    }
    if (turn == group.turn)
        return;
    if (group.turn)
        turns_.erase(*group.turn);
    if (turn)
        turns_.insert(*turn);
    group.turn = turn;
}

// Returns true if an idle backend is leaving for it. Otherwise a busy one may close when it returns.
bool ServerPools::take_from_others(const Group &needy, const std::vector<Group *> &among) {
    const std::size_t own = &needy == first_logins_.get() ? 0 : needy.shared - needy.idle.size();
    PooledBackend *spare = nullptr;
    Group *largest = nullptr;
    for (Group *other : among) {
        if (other == &needy)
            continue;
        const bool has_more = other->shared > (own == 0 ? 0 : own + 1);
        const auto found = std::ranges::find_if(other->idle, [](auto *each) { return !each->irreplaceable_since; });
        PooledBackend *oldest = found != other->idle.end() ? *found : nullptr;
        if (oldest != nullptr && (has_more || context_.now() - oldest->since >= spare_after) &&
            (spare == nullptr || value_of(*oldest) < value_of(*spare)))
            spare = oldest;
        if (has_more && !other->yields && (largest == nullptr || other->shared > largest->shared))
            largest = other;
        // The largest group may be in long transactions.
        if (const Waiter *next = own == 0 ? next_to_log_in(needy) : nullptr)
            other->yields = other->yields || (has_more && context_.now() - next->since >= spare_after);
    }
    takings_ += spare != nullptr || largest != nullptr ? 1 : 0;
    if (spare != nullptr)
        close_if_replaceable(*spare);
    else if (largest != nullptr)
        largest->yields = true;
    return spare != nullptr;
}

// Open sessions may end for it, so it takes from the group with the most backends.
bool ServerPools::take_irreplaceable(std::vector<Group *> groups) {
    std::erase_if(groups,
                  [](const Group *each) { return each->idle.empty() || !each->idle.front()->irreplaceable_since; });
    if (groups.empty())
        return false;
    takings_++;
    close(*std::ranges::max(groups, {}, [](const Group *each) { return each->backends.size(); })->idle.front());
    return true;
}

bool ServerPools::make_room(Group &needy) {
    const auto take_place = [&](const std::vector<Group *> &among) {
        return take_from_others(needy, among) || (is_starved(needy, context_.now()) && take_irreplaceable(among));
    };
    // The clients of this pool would keep the spare places too, so its groups can only exchange their places.
    while (needy.pool.kept >= spare_places() && kept_ + needy.pool.shared >= configured_max())
        if (kept_ >= configured_max() || !take_place(needy.pool.holders))
            return false;
    while (!pool_has_room(needy))
        if (!take_from_others(needy, needy.pool.holders))
            return false;
    while (!server_has_room())
        if (!take_place(holders_))
            return false;
    return needy.pool.shared + needy.pool.leaving < size_for(needy) && backends_ + leaving_ < backends_max();
}

PooledBackend *ServerPools::begin_login(Group &group, std::uint64_t client) {
    const bool has_room = &group == unpooled_.get() ||
                          (!group.pool.is_paused && !is_held_back(group, context_.now()) && make_room(group));
    return has_room ? &add(group, client) : nullptr;
}

// The limit may be that of the role, so the pool's own backends close first. The server's status soon says which limit
// it is. Until then, only a pool without backends takes from the others.
void ServerPools::note_refused_login(Group &group, const PoolName *name) {
    const bool can_wait = group.has_backend_to_lend();
    group.grows_at = context_.now() + (can_wait ? 500ms : name != nullptr ? 200ms : 20ms);
    group.asks_server = can_wait;
    if (name == nullptr || can_wait)
        return;
    const Pool *own = can_make_room(*name) ? &pools_.at(*name) : nullptr;
    const Shortage shortage = shortage_ != Shortage{} ? shortage_ : Shortage{.is_full = own == nullptr};
    std::vector<Group *> rivals = holders_;
    std::erase_if(rivals, [&](const Group *other) {
        return other == &group || other->shared == 0 ||
               (&other->pool != own && !shortage.affects(other->backends.front().admitted));
    });
    for (Group *other : rivals)
        other->holds_back_until = context_.now() + 500ms;
    if (own == nullptr || !take_from_others(*first_logins_, own->holders))
        take_from_others(*first_logins_, rivals);
}

void ServerPools::admit_first_logins() {
    const auto counts = [this](const PooledBackend &each) {
        return context_.now() - each.opened < first_login_counts_for;
    };
    Group &group = *first_logins_;
    while (!group.urgent.empty() && std::ranges::count_if(group.backends, counts) < first_logins_max)
        grant(*group.urgent.front(), add(group, group.urgent.front()->client));
}

// If an ordinary turn gets nothing and takes nothing, its pool is exhausted for this round: the later ordinary turns
// have waited less, so they have no further rights. The pools without backends are all alike, and count as one.
void ServerPools::grow() {
    admit_first_logins();
    for (Group *group : holders_) {
        group->yields = group->yields && context_.now() < group->holds_back_until;
        update_turn(*group);
    }
    rounds_++;
    const auto exhausted_in = [this](const Turn &turn) -> std::uint64_t & {
        return (turn.pool->holders.empty() ? no_pool_ : *turn.pool).exhausted_in;
    };
    const auto has_chance = [&](const Turn &turn) { return !turn.is_ordinary || exhausted_in(turn) != rounds_; };
    for (auto found = turns_.begin(); (found = std::find_if(found, turns_.end(), has_chance)) != turns_.end();) {
        const Turn turn = *found;
        Group &group = *turn.group;
        Waiter *next = next_to_log_in(group);
        const std::uint64_t takings_before = takings_;
        if (next == nullptr || !group.idle.empty() || is_held_back(group, context_.now())) {
            ++found;
        } else if (make_room(group)) {
            grant(*next, add(group, next->client));
            update_turn(group);
            found = turns_.lower_bound(turn);
        } else {
            if (turn.is_ordinary && takings_ == takings_before)
                exhausted_in(turn) = rounds_;
            found = turns_.upper_bound(turn);
        }
    }
}

} // namespace pg_ha::router
