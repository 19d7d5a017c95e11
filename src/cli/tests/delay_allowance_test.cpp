// SPDX-License-Identifier: PostgreSQL
#include "cli/inspect/delay_allowance.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

TEST(DelayAllowance, AStandbyThatIsAlwaysALittleLateUsesNothing) {
    DelayAllowance allowance;
    for (int step = 0; step < 10000; step++)
        allowance.charge(std::chrono::milliseconds(900));
    EXPECT_EQ(allowance.next_step({}), std::chrono::seconds(11));
}

TEST(DelayAllowance, LongDelaysAddUp) {
    DelayAllowance allowance;
    allowance.charge(std::chrono::seconds(5));
    EXPECT_EQ(allowance.next_step({}), std::chrono::seconds(7));
    allowance.charge(std::chrono::seconds(20));
    EXPECT_EQ(allowance.next_step({}), std::chrono::seconds(1));
}

TEST(DelayAllowance, GrowsWithTheRun) {
    DelayAllowance allowance;
    allowance.charge(std::chrono::seconds(11));
    EXPECT_EQ(allowance.next_step(std::chrono::hours(1)), std::chrono::seconds(361));
}

} // namespace
} // namespace pg_ha::cli
