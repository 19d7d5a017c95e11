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

// Pasted text without its line ending and any blank lines after that.
std::string without_line_end(const std::string &text);

// Throws Failure if a line has a no-break space or a terminal's escape code outside of quotes and comments.
// PostgreSQL would take it for part of a word, and its error would look like one about a valid line.
void refuse_invisible_characters(const std::string &line, const std::string &place);

// Throws Failure. Call it before root becomes the server's user.
Assignment parse_assignment(const std::string &text);

} // namespace pg_ha::cli
