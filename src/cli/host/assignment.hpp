// SPDX-License-Identifier: PostgreSQL
//
// Reads NAME=VALUE from a command line. Text that looks like a line of postgresql.conf goes to PostgreSQL's parser, so
// it means what it means there, or is refused. Quotes or a comment must never become part of a value by mistake.
#pragma once

#include <string>

namespace pg_ha::cli {

struct Assignment {
    std::string name;
    std::string value;

    bool operator==(const Assignment &) const = default;
};

// Throws Failure with exit_misused. Call it before root becomes the server's user.
Assignment parse_assignment(const std::string &text);

} // namespace pg_ha::cli
