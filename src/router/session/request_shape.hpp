// SPDX-License-Identifier: PostgreSQL
//
// What the types of a request's messages reveal. The SQL is hashed, and never read beyond its first word.
#pragma once

#include "requests.hpp"
#include "router/pool/statements.hpp"

namespace pg_ha::router {

struct RequestShape {
    std::size_t key = 0; // equal for requests that run the same statements, whatever their parameters
    int statements_run = 0;
    bool has_flush = false;
    bool only_fetches = true; // from portals that exist
    std::string_view last_text{};

    // False if anything but white space precedes the word, so a caller must be right with either answer.
    [[nodiscard]] bool last_begins_with(std::string_view word) const;
};

RequestShape shape_of(const Request &request, const Statements &statements);

// Its first message drops the unnamed statement, so it does not matter which one the backend has.
bool replaces_unnamed_statement(const Request &request);

} // namespace pg_ha::router
