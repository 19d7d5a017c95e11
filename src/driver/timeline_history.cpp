// SPDX-License-Identifier: PostgreSQL
#include "timeline_history.hpp"

#include <cstdio>
#include <sstream>

namespace pg_ha {

std::optional<HistoryLine> parse_history_line(const char *line) {
    unsigned timeline = 0, high = 0, low = 0;
    int reason = 0;
    if (std::sscanf(line, "%u\t%X/%X\t%n", &timeline, &high, &low, &reason) != 3)
        return std::nullopt;
    return HistoryLine{static_cast<Timeline>(timeline), static_cast<Lsn>(static_cast<std::uint64_t>(high) << 32 | low), line + reason};
}

History history_in(const std::string &text, Timeline current) {
    History history;
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);)
        if (const std::optional<HistoryLine> read = parse_history_line(line.c_str()))
            history.push_back({read->timeline, read->end});
    history.push_back({current, Lsn::none});
    return history;
}

} // namespace pg_ha
