// SPDX-License-Identifier: PostgreSQL
//
// The configuration file of the curl program, in which administrators set the proxy, headers and CA of webhooks.
// libcurl does not read this file.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::webhook {

struct CurlrcOption {
    int line = 0;
    std::string name;  // "proxy" for "--proxy" and for "proxy", "x" for "-x"
    std::string value; // empty for a flag
};

// The lines of that file, or of a file with headers. Throws std::runtime_error.
std::vector<std::string> read_curl_file(const std::string &path);

std::vector<CurlrcOption> parse_curlrc(const std::vector<std::string> &lines);

// Returns the path of the file that the curl program would read, or an empty string if there is none.
std::string find_curlrc();

} // namespace pg_ha::webhook
