// SPDX-License-Identifier: PostgreSQL
#include "flush_time.hpp"

#include "planted.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

// Each timeout has room for shorter flushes.
constexpr Duration shortest_slow_flush = std::chrono::milliseconds(50);

// After a longer flush the disk has hung, and is not merely slow.
constexpr Duration longest_slow_flush = std::chrono::seconds(4);

// An idle member flushes only when it rewrites its state file, every 150 s.
constexpr Duration flush_time_lifetime = std::chrono::seconds(200);

// A voter sends no report while it stores a new term.
constexpr Duration flush_report_lifetime = std::chrono::seconds(30);

} // namespace

void FlushTime::add(Duration flush, Instant now) {
    if (flush < shortest_slow_flush || flush > longest_slow_flush || planted(Bug::flush_time_ignored))
        return;
    slowest_ = std::max(recent(now), flush);
    if (2 * flush >= slowest_)
        confirmed_ = now;
}

Duration FlushTime::recent(Instant now) const {
    return confirmed_ != long_ago && now - confirmed_ < flush_time_lifetime ? slowest_ : Duration{0};
}

Duration slowest_flush(const Configuration &configuration, const MemberTable &table, Duration own, Instant now) {
    Duration slowest = own;
    for (const Member &member : configuration.members) {
        const MemberTable::Row *row = member.voter ? table.find(member.id) : nullptr;
        if (row && row->report.flush_time > slowest && now - row->news < flush_report_lifetime)
            slowest = std::min(row->report.flush_time, longest_slow_flush);
    }
    return slowest;
}

} // namespace pg_ha
