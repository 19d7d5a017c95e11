// SPDX-License-Identifier: PostgreSQL
//
// The router's HTTP port: /metrics for Prometheus, and /health for load balancers. Only the request line is read.
#pragma once

#include "router/session/counters.hpp"
#include "router/cluster/topology.hpp"
#include "router/io/tls.hpp"

#include <functional>

namespace pg_ha::router {

class Pooling;

struct ClientCounts {
    std::size_t write = 0;
    std::size_t read = 0;
    std::size_t split = 0;
    std::size_t waiting = 0;
};

std::string router_metrics(const Topology &topology, const Counters &counters, const ClientCounts &clients);
std::string pool_metrics(const Pooling &pooling);
std::string certificate_metrics(const TlsContext &for_clients);

// Only a request for /metrics calls `metrics`.
std::string http_response(std::string_view request, bool knows_primary, const std::function<std::string()> &metrics);

} // namespace pg_ha::router
