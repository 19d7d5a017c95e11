// SPDX-License-Identifier: PostgreSQL
//
// The configuration file of the curl program, in which administrators set the proxy, headers and CA of webhooks.
// libcurl does not read this file.
#pragma once

#include <istream>
#include <string>
#include <vector>

namespace pg_ha::webhook {

struct CurlrcOption {
    int line = 0;
    std::string name;  // "proxy" for "--proxy" and for "proxy", "x" for "-x"
    std::string value; // empty for a flag
};

std::vector<CurlrcOption> parse_curlrc(std::istream &file);

// Returns the path of the file that the curl program would read, or an empty string if there is none.
std::string find_curlrc();

} // namespace pg_ha::webhook
