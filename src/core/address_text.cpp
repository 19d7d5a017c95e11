// SPDX-License-Identifier: PostgreSQL
#include "address_text.hpp"

namespace pg_ha {

std::string host_and_port(const std::string &host, const std::string &port) {
    return (needs_brackets(host) ? "[" + host + "]" : host) + (port.empty() ? "" : ":" + port);
}

std::string address_text(const Endpoint &endpoint) {
    return host_and_port(endpoint.host, std::to_string(endpoint.port));
}

} // namespace pg_ha
