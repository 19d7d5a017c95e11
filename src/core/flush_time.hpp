// SPDX-License-Identifier: PostgreSQL
//
// How slow the members' disks are, so that timeouts can grow with them. Only a flush that has finished counts, so a
// disk that hangs gains no time. It affects availability only, never safety.
#pragma once

#include "configuration.hpp"
#include "member_table.hpp"

#include <array>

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
//
// Timeouts allow for several flushes in a row, but a disk often stutters before it dies. So a single slow flush counts
// only once in all, and no flush counts any more once WAL is flushed quickly again.
class FlushTime {
public:
    // Takes a flush that has just ended. Successive samples may repeat one flush.
    void add(Duration flush, Instant now);

    // Takes the end of this member's flushed WAL.
    void note_wal(Lsn flushed, Instant now);

    // Zero if no flush was slow.
    Duration recent(Instant now) const;

private:
    struct SlowFlush {
        Duration took{0};
        Instant ended = long_ago;
    };

    // The newest comes first.
    std::array<SlowFlush, 8> slow_{};

    Lsn flushed_ = Lsn::none;

    // How often the WAL has grown since the newest slow flush, and when that last showed a fast disk.
    int fast_flushes_ = 0;
    Instant fast_at_ = long_ago;
};

// The greatest flush time of a voter that has reported lately, or `own`.
Duration slowest_flush(const Configuration &configuration, const MemberTable &table, Duration own, Instant now);

// How much longer commits wait for this standby to advance, if `flush` is the slowest. Its row may be null.
Duration time_for_segment(const MemberTable::Row *standby, Duration flush);

} // namespace pg_ha
