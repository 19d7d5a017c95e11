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

// The disk is fast again once the WAL has grown so often, for so long, without a slow flush.
constexpr int fast_flushes_min = 10;
constexpr Duration fast_time_min = std::chrono::seconds(5);

} // namespace

void FlushTime::add(Duration flush, Instant now) {
    if (flush < shortest_slow_flush || flush > longest_slow_flush || planted(Bug::flush_time_ignored))
        return;
    // Flushes that overlap so much are one stall of the disk.
    if (SlowFlush &newest = slow_.front(); now - newest.ended <= flush / 2) {
        newest.took = std::max(newest.took, flush);
        return;
    }
    std::shift_right(slow_.begin(), slow_.end(), 1);
    slow_.front() = {flush, now};
    fast_flushes_ = 0;
}

void FlushTime::note_wal(Lsn flushed, Instant now) {
    if (flushed == flushed_ || planted(Bug::fast_flushes_ignored))
        return;
    flushed_ = flushed;
    fast_flushes_ = std::min(fast_flushes_ + 1, fast_flushes_min);
    if (fast_flushes_ == fast_flushes_min && now - slow_.front().ended >= fast_time_min)
        fast_at_ = now;
}

// An older flush can still confirm a new one, as on an idle member or one whose state file alone is slow.
Duration FlushTime::recent(Instant now) const {
    const SlowFlush *slowest = nullptr;
    for (const SlowFlush &flush : slow_)
        if (flush.ended > fast_at_ && now - flush.ended < flush_time_lifetime &&
            (slowest == nullptr || flush.took > slowest->took))
            slowest = &flush;
    if (slowest == nullptr)
        return Duration{0};
    Duration confirmed = planted(Bug::single_flush_multiplied) ? slowest->took : Duration{0};
    for (const SlowFlush &flush : slow_)
        if (&flush != slowest && now - flush.ended < 2 * flush_time_lifetime)
            confirmed = std::max(confirmed, std::min(flush.took, slowest->took));
    return std::max(confirmed, slowest->took / flushes_per_segment);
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

Duration time_for_segment(const MemberTable::Row *standby, Duration flush) {
    const bool hangs =
        standby != nullptr && standby->report.fitness && standby->report.fitness->has(Defect::disk_hangs);
    return hangs && !planted(Bug::hanging_disk_awaited) ? Duration{0} : flushes_per_segment * flush;
}

} // namespace pg_ha
