// SPDX-License-Identifier: PostgreSQL
//
// Time zones, from the system's database. All times and offsets are in seconds.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

class TimeZone {
public:
    TimeZone() = default; // this host's

    // In lower case: "z", "+01:00", "utc+1", "europe/paris", or an abbreviation that has one meaning around `now`,
    // or that this host's zone uses. Throws Failure.
    static TimeZone named(const std::string &name, std::int64_t now);

    [[nodiscard]] std::int64_t offset_at(std::int64_t utc) const;

    // `wall` is what a clock in this zone shows. Throws Failure if it shows that twice, or never.
    [[nodiscard]] std::int64_t to_utc(std::int64_t wall) const;

private:
    std::string name_;
    std::optional<std::int64_t> offset_;
    std::string abbreviation_;
    std::vector<std::string> users_; // the zones that have this abbreviation
};

std::string format_offset(std::int64_t offset); // "+01", "-03:30"

} // namespace pg_ha::cli
