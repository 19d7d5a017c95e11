// SPDX-License-Identifier: PostgreSQL
//
// A line of a timeline history file, which PostgreSQL writes.  Whoever reads such a file, within the server or beside it,
// takes its lines apart here.
#pragma once

#include "core/configuration.hpp"

#include <optional>
#include <string>

namespace pg_ha {

struct HistoryLine {
    Timeline timeline = Timeline::none;
    Lsn end = Lsn::none;          // where it was left
    const char *reason = nullptr; // the rest of the line
};

// Nothing: a comment, or empty.  Throws nothing and returns no object with a destructor.
std::optional<HistoryLine> parse_history_line(const char *line);

// The history of timeline `current`, whose file has this text.
History history_in(const std::string &text, Timeline current);

} // namespace pg_ha
