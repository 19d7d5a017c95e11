// SPDX-License-Identifier: PostgreSQL
#include "probes/check_deadline.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

Instant uptime_second(int second) { return Instant{std::chrono::seconds(second)}; }

void beat_through(CheckDeadline &deadline, int first, int last, int excused_until = 0) {
    for (int second = first; second <= last; second++)
        deadline.update(uptime_second(second), uptime_second(excused_until));
}

TEST(CheckDeadline, IsMissedOnlyByACheckWithoutARecentResult) {
    CheckDeadline deadline;
    beat_through(deadline, 1000, 1045);
    EXPECT_FALSE(deadline.is_missed(Instant{})) << "the server has just started";
    beat_through(deadline, 1046, 1046);
    EXPECT_TRUE(deadline.is_missed(Instant{}));
    EXPECT_FALSE(deadline.is_missed(uptime_second(1001)));
}

TEST(CheckDeadline, BeginsAgainAfterAPauseOfTheHostOrAnExcuse) {
    CheckDeadline deadline;
    beat_through(deadline, 1000, 1010);
    beat_through(deadline, 2000, 2045);
    EXPECT_FALSE(deadline.is_missed(uptime_second(1010)));
    beat_through(deadline, 2046, 2090, 2045);
    EXPECT_FALSE(deadline.is_missed(uptime_second(1010)));
    beat_through(deadline, 2091, 2091);
    EXPECT_TRUE(deadline.is_missed(uptime_second(1010)));
}

} // namespace
} // namespace pg_ha
