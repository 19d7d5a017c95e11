// SPDX-License-Identifier: PostgreSQL
//
// All clients of a router, and the rules that concern them together: the limits on their number and on memory, and
// their balance over the standbys.
#pragma once

#include "client.hpp"
#include "router/console/metrics.hpp"

namespace pg_ha::router {

class Clients {
public:
    static constexpr std::chrono::milliseconds tick_interval{100};

    explicit Clients(ClientContext &context) : context_(context) {}

    void accept(std::shared_ptr<Stream> socket, Port port);

    // Continues a session that a predecessor has handed over.
    void adopt(std::shared_ptr<Stream> socket, std::string_view handed);

    void for_each(const std::function<void(Client &)> &visit);
    bool empty() const { return all_.empty(); }
    ClientCounts counts();

    // Each applies to the pools and to all sessions: the limits that depend on time, and the advice of the topology.
    void tick();
    void follow_topology();

    // Near --max-memory, new clients are refused. Beyond it, the largest sessions end.
    void limit_memory();

private:
    Client &add(std::shared_ptr<Stream> socket);
    void move_idle_sessions();
    void balance();
    void end_largest(std::size_t excess_bytes);

    ClientContext &context_;
    std::list<std::unique_ptr<Client>> all_;
    std::int64_t ticks_ = 0;
    bool has_idle_moves_ = false;
    bool lacks_memory_ = false;
};

} // namespace pg_ha::router
