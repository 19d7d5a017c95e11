// SPDX-License-Identifier: PostgreSQL
//
// The target of a request taken apart: "/replica?lag=10MB&tag_rack=a%201".  It comes from strangers.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace pg_ha {

struct HttpRequest {
    std::string path;                         // without a slash at the end, but for "/" itself
    std::map<std::string, std::string> query; // of equal names the first counts
};

std::optional<HttpRequest> parse_target(std::string_view target); // nothing: malformed

// "1048576", "16kB", "1.5MB", "1 GB", "1e6", "0x400": the spellings that Patroni accepts.
std::optional<std::uint64_t> parse_size(const std::string &text);

} // namespace pg_ha
