// SPDX-License-Identifier: PostgreSQL
#include "probes/check_deadline.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

Instant uptime_second(int second) { return Instant{std::chrono::seconds(second)}; }

void beat_through(CheckDeadline &deadline, int first, int last, bool is_excused = false) {
    for (int second = first; second <= last; second++)
        deadline.update(uptime_second(second), is_excused);
}

// The first second in which a worker with this activity hangs. It has a context switch every `pace` seconds.
int seconds_until_hang(Activity activity, int pace, bool waits_for_catalog = false) {
    CheckProgress progress;
    int second = 0;
    while (!progress.hangs(ProcessState{activity, 1U + second / pace}, waits_for_catalog, uptime_second(second)))
        second++;
    return second;
}

TEST(CheckProgress, AWorkerHangsSoonOnlyIfItDoesNotAdvance) {
    EXPECT_EQ(seconds_until_hang(Activity::blocked, 100), 3);
    EXPECT_EQ(seconds_until_hang(Activity::idle, 1, true), 3) << "signals wake a worker that waits for a lock";
    EXPECT_EQ(seconds_until_hang(Activity::blocked, 2), 46) << "it reads from a slow disk";
    EXPECT_EQ(seconds_until_hang(Activity::runnable, 100), 46) << "it waits for a CPU";
    EXPECT_EQ(seconds_until_hang(Activity::idle, 100), 46) << "it waits for a child";
}

TEST(CheckProgress, APauseOfTheHostIsNoHang) {
    CheckProgress progress;
    for (const int second : {1000, 2000})
        EXPECT_FALSE(progress.hangs(ProcessState{Activity::blocked, 1}, false, uptime_second(second)));
}

TEST(CheckDeadline, IsMissedOnlyByACheckThatHasNotAdvancedRecently) {
    CheckDeadline deadline;
    beat_through(deadline, 1000, 1012);
    EXPECT_FALSE(deadline.is_missed(Instant{})) << "the server has just started";
    beat_through(deadline, 1013, 1013);
    EXPECT_TRUE(deadline.is_missed(Instant{}));
    EXPECT_FALSE(deadline.is_missed(uptime_second(1001)));
}

TEST(CheckDeadline, BeginsAgainAfterAPauseOfTheHostOrAnExcuse) {
    CheckDeadline deadline;
    beat_through(deadline, 1000, 1010);
    beat_through(deadline, 2000, 2012);
    EXPECT_FALSE(deadline.is_missed(uptime_second(1010)));
    beat_through(deadline, 2013, 2045, true);
    beat_through(deadline, 2046, 2057);
    EXPECT_FALSE(deadline.is_missed(uptime_second(1010)));
    beat_through(deadline, 2058, 2058);
    EXPECT_TRUE(deadline.is_missed(uptime_second(1010)));
}

} // namespace
} // namespace pg_ha
