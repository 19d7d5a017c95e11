// SPDX-License-Identifier: PostgreSQL
#include "driver/lag_meter.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

// A primary and a standby, with one status and one report of the standby every 200 ms.
struct LagScene {
    static constexpr NodeId standby_id{2};

    MemberStatus look(std::uint64_t primary_end, std::uint64_t reported, const Streams &streams = {}) {
        Status status;
        status.members.resize(2);
        for (MemberStatus &row : status.members) {
            row.liveness = Liveness::alive;
            row.lag_ms = 0;
        }
        MemberStatus &primary = status.members[0];
        primary.is_primary = true;
        primary.report.role = Role::primary;
        primary.report.local.position.lsn = Lsn{primary_end};
        MemberStatus &standby = status.members[1];
        standby.member.id = standby_id;
        standby.report.sequence = ++sequence;
        standby.report.local.streaming = true;
        standby.report.local.position.lsn = standby.report.local.replayed = Lsn{reported};
        standby.lag_bytes = static_cast<std::int64_t>(primary_end - reported);
        now += std::chrono::milliseconds(200);
        meter.measure(status, streams, now);
        return status.members[1];
    }

    LagMeter meter;
    Instant now = Instant{} + std::chrono::hours(1);
    std::uint64_t sequence = 0;
};

TEST(LagMeter, ThePrimaryTakesTheFiguresOfItsWalSender) {
    LagScene scene;
    scene.look(5000, 1000);
    const MemberStatus row = scene.look(9000, 5000, {Lsn{9100}, {{LagScene::standby_id, {Lsn{9090}, Lsn{9070}}}}});
    EXPECT_EQ(row.lag_bytes, 10);
    EXPECT_EQ(row.replay_lag_bytes, 30);
}

TEST(LagMeter, WalSinceTheLastHeartbeatIsNoLag) {
    LagScene scene;
    scene.look(5000, 2000);
    for (std::uint64_t end = 10000; end < 500000; end += 5000) {
        const MemberStatus row = scene.look(end, end - 3000);
        EXPECT_EQ(row.lag_bytes, 0);
        EXPECT_EQ(row.lag_ms, 0);
        EXPECT_EQ(row.stalled_for, Duration{0});
    }
}

TEST(LagMeter, TheLagOfAStalledStreamGrowsAndEnds) {
    LagScene scene;
    scene.look(1000, 1000);
    MemberStatus row;
    for (int i = 0; i < 52; i++)
        row = scene.look(8000, 1000);
    EXPECT_EQ(row.lag_bytes, 7000);
    EXPECT_EQ(row.lag_ms, 10000);
    EXPECT_GE(row.stalled_for, std::chrono::seconds(10));
    EXPECT_EQ(scene.look(8000, 2000).stalled_for, Duration{0}) << "a slow stream has not stalled";
    EXPECT_EQ(scene.look(8000, 8000).lag_ms, 0);
}

TEST(LagMeter, AnIdleStreamHasNotStalled) {
    LagScene scene;
    for (int i = 0; i < 100; i++)
        scene.look(1000, 1000);
    scene.look(2000, 1000);
    EXPECT_LT(scene.look(2000, 1000).stalled_for, std::chrono::seconds(1));
}

} // namespace
} // namespace pg_ha
