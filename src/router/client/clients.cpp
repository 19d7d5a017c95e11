// SPDX-License-Identifier: PostgreSQL
#include "clients.hpp"

#include "router/options/memory.hpp"
#include "os/log.hpp"
#include "refused_logins.hpp"

#include <malloc.h>

namespace pg_ha::router {

namespace {

// Clients beyond --max-connections get an error message, or may cancel. Beyond these, they are just disconnected.
constexpr std::size_t spare_clients = 128;

// Ending a smaller session would not be worth its loss.
constexpr std::size_t large_session_bytes = std::size_t{32} * 1024;

// Leaving a backend takes several system calls, which must not delay the sessions that wait for the new primary.
constexpr std::size_t idle_moves_per_tick = 200;

Error too_many_clients() {
    return {"53300", "sorry, too many clients already", "", "See --max-connections of pg_ha_router."};
}

Error out_of_memory(const char *message) {
    return {"53200", message, "", "Raise --max-memory of pg_ha_router, or use fewer sessions and prepared statements."};
}

} // namespace

Client &Clients::add(std::shared_ptr<Stream> socket) {
    const auto place = all_.emplace(all_.end());
    *place = std::make_unique<Client>(context_, std::move(socket), [this, place] {
        context_.cluster.io().defer([this, place] { all_.erase(place); });
    });
    return **place;
}

void Clients::accept(std::shared_ptr<Stream> socket, Port port) {
    const std::size_t limit = context_.options.connections_max;
    std::optional<Refusal> refusal;
    if (all_.size() >= limit + spare_clients) {
        context_.counters.refused["too_many_clients"]++;
        return note_refused_login(context_.counters, socket->peer(), {}, too_many_clients());
    }
    if (all_.size() >= limit)
        refusal = {"too_many_clients", too_many_clients()};
    else if (lacks_memory_)
        refusal = {"out_of_memory", out_of_memory("pg_ha_router is out of memory")};
    add(std::move(socket)).expect_startup(port, std::move(refusal));
}

void Clients::adopt(std::shared_ptr<Stream> socket, std::string_view handed) {
    add(std::move(socket)).continue_session(handed);
}

void Clients::for_each(const std::function<void(Client &)> &visit) {
    for (const std::unique_ptr<Client> &client : all_)
        visit(*client);
}

ClientCounts Clients::counts() {
    ClientCounts counts;
    for (const std::unique_ptr<Client> &client : all_) {
        (client->port() == Port::read ? counts.read : client->port() == Port::split ? counts.split : counts.write)++;
        counts.waiting += client->relay() != nullptr && client->relay()->session().is_waiting() ? 1 : 0;
    }
    return counts;
}

void Clients::tick() {
    context_.pooling.tick();
    if (has_idle_moves_)
        move_idle_sessions();
    if (++ticks_ % (std::chrono::seconds(1) / tick_interval) == 0)
        balance();
}

void Clients::follow_topology() {
    context_.pooling.follow_topology();
    for (const std::unique_ptr<Client> &client : all_)
        if (Relay *relay = client->relay())
            relay->follow_topology();
    has_idle_moves_ = true;
}

void Clients::move_idle_sessions() {
    std::size_t moves = 0;
    for (const std::unique_ptr<Client> &client : all_) {
        if (Relay *relay = client->relay(); relay != nullptr && relay->catch_up())
            moves++;
        if (moves == idle_moves_per_tick)
            return;
    }
    has_idle_moves_ = false;
}

// Sessions last long, so a standby that returns would get few. Each call moves a tenth of the excess.
void Clients::balance() {
    const Topology &topology = context_.cluster.topology();
    if (topology.read_servers().empty())
        return;
    const auto [least, most] = std::ranges::minmax(topology.read_servers(), {}, &Server::read_sessions);
    std::size_t moves = ((most->read_sessions - least->read_sessions) / 2 + 9) / 10;
    for (const std::unique_ptr<Client> &client : all_) {
        Relay *relay = client->relay();
        const ServerPointer server = relay != nullptr ? relay->borrower().read_server() : nullptr;
        if (!server || !relay->core().can_move())
            continue;
        const bool is_excess = moves > 0 && server == most;
        if (is_excess || topology.advice(*server, true) != Advice::stay)
            relay->leave_read_server();
        moves -= is_excess ? 1 : 0;
    }
}

void Clients::limit_memory() {
    const std::size_t limit = context_.options.memory_bytes_max;
    context_.counters.replay_totals.bytes_max = limit / 4;
    const std::size_t near_limit = limit - limit / 10;
    std::size_t used = used_memory_bytes();
    if (used > near_limit && malloc_trim(0) != 0)
        used = used_memory_bytes();
    if (!std::exchange(lacks_memory_, used > near_limit) && lacks_memory_)
        write_log(LogLevel::warning, "",
                  "new clients are refused, because " + std::to_string(used >> 20) + " of " +
                      std::to_string(limit >> 20) + " MB of memory are in use\nHINT: Raise --max-memory.");
    if (used > limit)
        end_largest(used - limit);
}

void Clients::end_largest(std::size_t excess_bytes) {
    std::multimap<std::size_t, Client *, std::greater<>> by_size;
    for (const std::unique_ptr<Client> &client : all_)
        if (const std::size_t bytes = client->memory_bytes(); bytes >= large_session_bytes)
            by_size.emplace(bytes, client.get());
    for (const auto &[bytes, client] : by_size) {
        context_.counters.sessions_ended["out_of_memory"]++;
        client->end_now(out_of_memory("terminating connection because pg_ha_router is out of memory"));
        if (bytes >= excess_bytes)
            return;
        excess_bytes -= bytes;
    }
}

} // namespace pg_ha::router
