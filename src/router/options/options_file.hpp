// SPDX-License-Identifier: PostgreSQL
//
// The syntax of the file that --config names: lines of "name = value", as in postgresql.conf. A comment begins with
// #, or as in PgBouncer's file with a semicolon.
#pragma once

#include <string>
#include <vector>

namespace pg_ha::router {

struct OptionLine {
    std::string name;  // in lower case, with hyphens
    std::string value; // without quotes
    std::string place; // such as: line 3 of "router.conf"
    bool is_quoted = false;
};

// Throws UsageError.
std::vector<OptionLine> read_options_file(const std::string &path);

} // namespace pg_ha::router
