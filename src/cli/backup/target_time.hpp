// SPDX-License-Identifier: PostgreSQL
//
// Reads a point in time as people type it. A text with two possible meanings is refused, never guessed.
#pragma once

#include <cstdint>
#include <string>

namespace pg_ha::cli {

// Microseconds since 1970.
using WallTime = std::int64_t;
inline constexpr WallTime one_second = 1'000'000;

// The time of "latest", in the year 9999. The primary's clock may have been ahead of this host's.
inline constexpr WallTime end_of_time = 253'370'764'800 * one_second;

WallTime current_instant();
double seconds_since(WallTime start);

struct TargetTime {
    WallTime instant = 0;
    bool is_latest = false; // "latest": the end of the archive. `instant` is the time of the call.
    bool is_future = false; // by this host's clock, which may be wrong
};

// A time without a zone is in this host's zone. Throws Failure with exit_misused.
TargetTime parse_target_time(const std::string &text, WallTime now);

// "2026-12-27 14:05:00+01", in this host's zone. Both PostgreSQL and parse_target_time() read it exactly.
std::string format_instant(WallTime instant);

// For the user to check: "2026-12-27 14:05:00+01 (2026-12-27 13:05:00 UTC, 2 h 10 min ago)".
std::string describe_instant(WallTime instant, WallTime now);

} // namespace pg_ha::cli
