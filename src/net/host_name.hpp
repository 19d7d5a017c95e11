// SPDX-License-Identifier: PostgreSQL
//
// What a member may advertise as its address, and the name that it takes from its host.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace pg_ha {

// One host name or IP address, without a port or brackets. The codec accepts the same length and characters.
inline bool is_host(std::string_view text) noexcept {
    constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_%/";
    const bool has_port = std::ranges::count(text, ':') == 1; // an IPv6 address has more colons
    return !text.empty() && text.size() <= 255 && text.find_first_not_of(allowed) == std::string_view::npos &&
           !has_port;
}

std::string host_name();

// "db1" of db1.example.com, "10-0-0-1" of an address: its first part may be that of all.
std::string name_of_host(std::string host);

} // namespace pg_ha
