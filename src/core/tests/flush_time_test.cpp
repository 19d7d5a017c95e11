// SPDX-License-Identifier: PostgreSQL
//
// Only a flush that is slow, but has not hung, extends timeouts, and only for a while.
#include "core/flush_time.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

constexpr Instant flush_epoch = Instant{} + std::chrono::hours(1);
constexpr Duration slow_flush = std::chrono::seconds(2);

TEST(FlushTimeTest, IgnoresFastFlushesAndHangs) {
    FlushTime time;
    time.add(std::chrono::milliseconds(10), flush_epoch);
    time.add(std::chrono::seconds(30), flush_epoch);
    EXPECT_EQ(Duration{0}, time.recent(flush_epoch));
}

TEST(FlushTimeTest, TheRareFlushesOfAnIdleMemberConfirmEachOther) {
    FlushTime time;
    time.add(slow_flush, flush_epoch);
    time.add(slow_flush * 3 / 4, flush_epoch + std::chrono::seconds(150));
    EXPECT_EQ(slow_flush * 3 / 4, time.recent(flush_epoch + std::chrono::seconds(300)));
}

TEST(FlushTimeTest, ForgetsASlowFlushOnceTheDiskIsFaster) {
    FlushTime time;
    time.add(slow_flush, flush_epoch);
    time.add(slow_flush / 10, flush_epoch + std::chrono::seconds(150));
    EXPECT_EQ(slow_flush / 10, time.recent(flush_epoch + std::chrono::seconds(210)));
    EXPECT_EQ(Duration{0}, time.recent(flush_epoch + std::chrono::seconds(350)));
}

} // namespace
} // namespace pg_ha
