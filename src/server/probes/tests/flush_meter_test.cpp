// SPDX-License-Identifier: PostgreSQL
//
// A flush counts only once it has finished, and only if several samples have shown it.
#include "probes/flush_meter.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

Instant sample_time(int ms) { return Instant{} + std::chrono::milliseconds(ms); }

TEST(FlushMeterTest, AFlushThatHangsGainsNoTime) {
    FlushMeter meter;
    for (int ms = 0; ms <= 1000; ms += 100)
        meter.observe(7, sample_time(ms));
    EXPECT_EQ(Duration{0}, meter.finished());
    meter.observe(std::nullopt, sample_time(1100));
    EXPECT_GE(meter.finished(), std::chrono::milliseconds(1000));
    EXPECT_LE(meter.finished(), std::chrono::milliseconds(1200));
}

TEST(FlushMeterTest, ManyShortFlushesAreNotOneLongFlush) {
    FlushMeter meter;
    for (int ms = 0; ms <= 1000; ms += 100) {
        meter.observe(ms, sample_time(ms));
        EXPECT_EQ(Duration{0}, meter.finished());
    }
}

} // namespace
} // namespace pg_ha
