// SPDX-License-Identifier: PostgreSQL
#include "driver/replay_meter.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::uint64_t megabyte = 1000000;

class Replay : public testing::Test {
protected:
    std::uint64_t received = 100 * megabyte;
    std::uint64_t replayed = 60 * megabyte;

    ReplayProgress run(Duration time, std::uint64_t bytes_per_second, StartupActivity activity) {
        ReplayProgress progress;
        for (const Instant end = now_ + time; now_ < end; now_ += milliseconds(100)) {
            replayed = std::min(received, replayed + bytes_per_second / 10);
            progress = meter_.observe(Lsn{received}, Lsn{replayed}, activity, now_);
        }
        return progress;
    }

private:
    ReplayMeter meter_;
    Instant now_{seconds(100)};
};

TEST_F(Replay, TheBacklogIsTheRemainingBytesAtTheMeasuredRate) {
    const ReplayProgress progress = run(seconds(10), megabyte, StartupActivity::busy);
    EXPECT_NEAR(static_cast<double>(progress.backlog / milliseconds(1)), 30000, 100);
    EXPECT_EQ(progress.stalled_for, Duration{0});
    EXPECT_EQ(run(seconds(1), 100 * megabyte, StartupActivity::busy).backlog, Duration{0});
}

TEST_F(Replay, WaitsThatAPromotionWouldEndAreNeitherSlowNorStalled) {
    for (const StartupActivity activity : {StartupActivity::held, StartupActivity::waits_for_wal}) {
        const ReplayProgress progress = run(seconds(30), 0, activity);
        EXPECT_EQ(progress.backlog, Duration{0});
        EXPECT_EQ(progress.stalled_for, Duration{0});
    }
}

TEST_F(Replay, OneLongRecordIsNoStall) {
    const ReplayProgress progress = run(seconds(30), 0, StartupActivity::busy);
    EXPECT_EQ(progress.stalled_for, Duration{0});
}

TEST_F(Replay, ABlockedProcessStallsOnlyWithWalToReplay) {
    EXPECT_GE(run(seconds(4), 0, StartupActivity::blocked).stalled_for, seconds(3));
    replayed = received;
    EXPECT_EQ(run(seconds(4), 0, StartupActivity::blocked).stalled_for, Duration{0});
    EXPECT_GE(run(seconds(4), 0, StartupActivity::stopped).stalled_for, seconds(3));
}

} // namespace
} // namespace pg_ha
