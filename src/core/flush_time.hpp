// SPDX-License-Identifier: PostgreSQL
//
// How slow the members' disks are, so that timeouts can grow with them. Only a flush that has finished counts, so a
// disk that hangs gains no time. It affects availability only, never safety.
#pragma once

#include "configuration.hpp"
#include "member_table.hpp"

namespace pg_ha {

// A write of the state file flushes that file and pg_ha.echo.
inline constexpr int flushes_per_save = 2;

// The candidate writes its state file, and then the voters do.
inline constexpr int flushes_per_ballot = 2 * flushes_per_save + 1;

// A standby confirms no WAL while it creates a segment, and a promotion waits for that.
inline constexpr int flushes_per_segment = 8;

// A shutdown checkpoint, a start, and the writes of the state file before and after.
inline constexpr int flushes_per_restart = 30;

// The slowest recent flush of this member.
class FlushTime {
public:
    void add(Duration flush, Instant now);

    // Zero if no flush was slow.
    Duration recent(Instant now) const;

private:
    Duration slowest_{0};
    Instant confirmed_ = long_ago;
};

// The greatest flush time of a voter that has reported lately, or `own`.
Duration slowest_flush(const Configuration &configuration, const MemberTable &table, Duration own, Instant now);

} // namespace pg_ha
