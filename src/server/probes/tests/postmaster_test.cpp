// SPDX-License-Identifier: PostgreSQL
#include "probes/postmaster_watch.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

struct Postmaster : testing::Test {
    // Observes it so many times, and returns the worst result.
    PostmasterHealth observe(int times, Activity activity, ProbeConnection connection, bool runs = false) {
        PostmasterHealth worst = PostmasterHealth::normal;
        for (int i = 0; i < times; i++) {
            switches += runs ? 1 : 0;
            watch.observe(ProcessState{activity, switches}, connection);
            worst = std::max(worst, watch.health());
            connections += watch.wants_connection() ? 1 : 0;
        }
        return worst;
    }

    void SetUp() override { observe(2, Activity::idle, ProbeConnection::none); }

    PostmasterWatch watch;
    std::uint64_t switches = 7;
    int connections = 0;
};

TEST_F(Postmaster, GetsAConnectionEveryTenSecondsWhileIdleAndAtOnceWhenBlocked) {
    EXPECT_EQ(observe(118, Activity::idle, ProbeConnection::none), PostmasterHealth::normal);
    EXPECT_EQ(connections, 6);
    observe(2, Activity::idle, ProbeConnection::none);
    observe(1, Activity::blocked, ProbeConnection::none, true);
    EXPECT_TRUE(watch.wants_connection());
}

TEST_F(Postmaster, HangsAfterThreeSecondsWithoutAnswerAndProgress) {
    EXPECT_NE(observe(5, Activity::blocked, ProbeConnection::connected), PostmasterHealth::hangs);
    EXPECT_EQ(observe(1, Activity::blocked, ProbeConnection::connected), PostmasterHealth::hangs);
    EXPECT_EQ(observe(1, Activity::idle, ProbeConnection::none, true), PostmasterHealth::normal);
}

TEST_F(Postmaster, HangsAlsoWhenItsListenQueueIsFull) {
    EXPECT_EQ(observe(6, Activity::blocked, ProbeConnection::connecting), PostmasterHealth::hangs);
}

TEST_F(Postmaster, HangsWhenItLooksIdleButIgnoresAConnection) {
    EXPECT_EQ(observe(6, Activity::idle, ProbeConnection::connected), PostmasterHealth::hangs);
}

TEST_F(Postmaster, IsOverloadedWhileItWaitsForACpu) {
    EXPECT_EQ(observe(100, Activity::runnable, ProbeConnection::connected), PostmasterHealth::overloaded);
    EXPECT_EQ(observe(100, Activity::runnable, ProbeConnection::connecting), PostmasterHealth::overloaded);
}

TEST_F(Postmaster, IsOverloadedWhileItMakesProgress) {
    EXPECT_EQ(observe(100, Activity::blocked, ProbeConnection::connected, true), PostmasterHealth::overloaded);
}

TEST_F(Postmaster, IsOverloadedWhileOnlyTheNewBackendIsSlow) {
    observe(1, Activity::idle, ProbeConnection::connected, true);
    EXPECT_EQ(observe(100, Activity::idle, ProbeConnection::connected), PostmasterHealth::overloaded);
}

TEST_F(Postmaster, IsNormalBehindAFirewall) {
    EXPECT_EQ(observe(100, Activity::idle, ProbeConnection::connecting), PostmasterHealth::normal);
}

TEST_F(Postmaster, NeverHangsWithoutProc) {
    for (int i = 0; i < 100; i++) {
        watch.observe(std::nullopt, ProbeConnection::connected);
        ASSERT_NE(watch.health(), PostmasterHealth::hangs);
    }
}

} // namespace
} // namespace pg_ha
