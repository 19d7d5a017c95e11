// SPDX-License-Identifier: PostgreSQL
//
// The syntax of the file that --config names: lines of "name = value", as in postgresql.conf.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::router {

struct OptionLine {
    std::string name;  // in lower case, with hyphens
    std::string value; // without quotes
    std::string place; // such as: line 3 of "router.conf"
};

// Throws UsageError.
std::vector<OptionLine> read_options_file(const std::string &path);

} // namespace pg_ha::router
