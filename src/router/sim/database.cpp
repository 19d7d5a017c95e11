// SPDX-License-Identifier: PostgreSQL
#include "database.hpp"

#include "process.hpp"

namespace pg_ha::router::sim {

Member::Member(Network &network, std::uint16_t own_port)
    : port(own_port), host(network.hosts[own_port]), replay_timer(network), restart_timer(network) {}

Member::~Member() = default;

Database::Database(Network &own_network, std::size_t connections) : network(own_network), max_connections(connections) {
    for (std::uint16_t port = 1; port <= 3; port++)
        start(members.emplace_back(network, port));
    primary = &members[network.below(members.size())];
}

// One iteration keeps the logins cheap.
void Database::set_password(Role &role, const std::string &password) {
    const std::string cost = "s=" + to_base64(network.random_bytes(6)) + ",i=1";
    role.password = password;
    if (const std::optional<ScramKeys> keys = keys_from_password(password, cost))
        role.secret = secret_of(*keys, cost);
    role.secret_version++;
    role.version++;
}

// ---- members ----

void Database::start(Member &member) {
    member.server_start = member.server_start + 10 + member.port * std::uint64_t{1000};
    member.replayed = confirmed;
    member.host.accept = [this, &member](std::shared_ptr<Wire> wire) {
        member.processes.emplace_back(*this, member, std::move(wire));
    };
    send_statuses();
}

void Database::stop(Member &member, Stop how, Duration downtime) {
    std::set<std::string> lock_owners;
    for (Process &process : member.processes) {
        lock_owners.insert(process.lock_owner());
        if (how == Stop::switchover)
            process.announce_shutdown();
        else if (how == Stop::power_loss)
            process.break_connection();
    }
    member.processes.clear();
    member.host.accept = nullptr;
    if (how == Stop::power_loss)
        member.host.unreachable_until = network.now() + downtime;
    member.restart_timer.start(downtime, [this, &member] { start(member); });
    if (&member == primary) {
        primary = nullptr;
        std::erase_if(locks, [](const auto &lock) { return lock.second != nullptr; });
        wal.resize(confirmed + network.below(wal.size() - confirmed + 1));
        for (const std::string &client : lock_owners)
            lost_locks.emplace(client, LostLock{network.now(), wal.size()});
        election_timer_.start(network.up_to(how == Stop::switchover ? 100ms : 1000ms), [this] { elect(); });
    }
    send_statuses();
}

void Database::elect() {
    Member &winner = members[network.below(members.size())];
    if (!winner.is_up())
        return election_timer_.start(10ms, [this] { elect(); });
    network.trace("fault", "member " + std::to_string(winner.port) + " is promoted");
    primary = &winner;
    timeline++;
    confirmed = wal.size();
    for (Member &member : members)
        member.replayed = confirmed;
    send_statuses();
}

// ---- WAL and locks ----

void Database::confirm(std::size_t position) {
    confirmed = std::max(confirmed, position);
    for (Member &member : members)
        if (&member != primary && !member.replay_timer.is_running())
            replay_on(member);
}

void Database::replay_on(Member &standby) {
    const Duration pause = std::max(standby.replay_paused_until, network.now()) - network.now();
    standby.replay_timer.start(pause + network.up_to(replay_lag_max_),
                               [this, &standby] { standby.replayed = confirmed; });
}

routing::Position Database::visible_on(const Member &member) const {
    return {timeline, 0, &member == primary ? confirmed : member.replayed};
}

void Database::release_blocked_lock() {
    locks.erase(std::string(blocked_lock));
    wake_lock_waiters();
}

void Database::wake_lock_waiters() {
    if (primary != nullptr)
        for (Process &process : primary->processes)
            process.retry_lock();
}

// ---- status connections ----

void Database::send_statuses() {
    for (Member &member : members)
        for (Process &process : member.processes)
            process.send_status();
}

std::string Database::status_of(const Member &member) const {
    std::string listed;
    for (const Member &each : members)
        routing::encode(listed, routing::ListedMember{std::to_string(each.port), each.port == 2 ? "db2" : "127.0.0.1",
                                                      each.port, each.is_up(), 0});
    const std::string name = std::to_string(member.port);
    std::string bytes;
    put_routing(bytes, routing::Status{.name = name,
                                       .term = timeline,
                                       .takes_writes = &member == primary,
                                       .takes_reads = &member != primary,
                                       .timeline = timeline,
                                       .flushed_lsn = visible_on(member).lsn,
                                       .members = listed,
                                       .is_full = network.now() < member.is_full_until,
                                       .at_limit = network.now() < member.at_limit_until ? member.at_limit : 0});
    return bytes;
}

} // namespace pg_ha::router::sim
