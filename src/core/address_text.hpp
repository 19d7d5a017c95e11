// SPDX-License-Identifier: PostgreSQL
//
// The only place that writes a host together with its port. parse_peers(), libpq's URIs and browsers read the result.
#pragma once

#include "configuration.hpp"

#include <string>
#include <string_view>

namespace pg_ha {

// True for an IPv6 address, whose last group a reader could take for a port.
constexpr bool needs_brackets(std::string_view host) noexcept { return host.find(':') != std::string_view::npos; }

// "db1:5432" or "[2001:db8::2]:5432". An empty port is left out: "db1" or "[2001:db8::2]".
std::string host_and_port(const std::string &host, const std::string &port);

std::string address_text(const Endpoint &endpoint);

} // namespace pg_ha
