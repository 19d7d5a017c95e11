// SPDX-License-Identifier: PostgreSQL
//
// Whether somebody listens at an address, as seen from this host.
#pragma once

#include "core/configuration.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

std::string why_unreachable(const Endpoint &endpoint); // empty: it can be reached

bool is_loopback(const std::string &host); // by its spelling, without a lookup
// The addresses of a name, and the wildcard addresses for "*".  Empty if the name cannot be resolved.
std::vector<std::string> numeric_addresses(const std::string &host);
bool is_local_address(const std::string &address);             // a numeric address that this host has
int listen_at(const std::string &address, std::uint16_t port); // the socket, or -1 with errno set

} // namespace pg_ha::cli
