// SPDX-License-Identifier: PostgreSQL
//
// When a standby takes reads, by what it has replayed of the primary's WAL.
#include "core/read_age.hpp"

#include <gtest/gtest.h>

namespace pg_ha {
namespace {

class AgeOfReads : public testing::Test {
protected:
    // Looks once a second, and returns for how many of these seconds the standby takes reads. 0 stands for Lsn::none.
    int open_seconds(int seconds, std::uint64_t primary, std::uint64_t replayed) {
        int open = 0;
        for (int i = 0; i < seconds; i++) {
            now += std::chrono::seconds(1);
            until = age.look(Lsn{primary}, Lsn{replayed}, std::chrono::seconds(10), now);
            open += until > now ? 1 : 0;
        }
        return open;
    }

    // The primary writes one byte a second.
    int open_seconds_with_lag(int seconds, std::uint64_t lag) {
        int open = 0;
        for (int i = 0; i < seconds; i++, written++)
            open += open_seconds(1, written, written - lag);
        return open;
    }

    Instant now = long_ago + std::chrono::hours(1);
    Instant until = long_ago;
    ReadAge age{long_ago, now};
    std::uint64_t written = 100;
};

TEST_F(AgeOfReads, AnIdlePrimaryKeepsAStreamingStandbyCurrent) { EXPECT_EQ(open_seconds(100, 50, 50), 100); }

TEST_F(AgeOfReads, OneMissingByteOrAMissingStreamEndsReadsAtTheLimit) {
    for (const std::uint64_t replayed : {50, 0}) {
        EXPECT_EQ(open_seconds(1, 51, 51), 1);
        EXPECT_EQ(open_seconds(100, 52, replayed), 9);
    }
}

TEST_F(AgeOfReads, AStandbyThatHasStartedMustCatchUpFirst) {
    EXPECT_EQ(open_seconds(2, 0, 0), 0) << "it has not heard the primary yet";
    EXPECT_EQ(open_seconds(5, 50, 49), 0);
    EXPECT_EQ(open_seconds(1, 50, 50), 1);
}

TEST_F(AgeOfReads, ARestartOfTheWorkerChangesNothing) {
    open_seconds(1, 50, 50);
    age = ReadAge(until, now);
    EXPECT_EQ(open_seconds(100, 51, 50), 9);
}

TEST_F(AgeOfReads, AStandbyThatLagsReturnsAtHalfTheLimit) {
    open_seconds_with_lag(20, 0);
    EXPECT_EQ(open_seconds_with_lag(100, 8), 100);
    open_seconds_with_lag(20, 12);
    EXPECT_EQ(open_seconds_with_lag(100, 8), 0);
    EXPECT_EQ(open_seconds_with_lag(100, 4), 100);
}

TEST_F(AgeOfReads, TimeWithoutAPrimaryDoesNotCount) {
    open_seconds(1, 50, 50);
    EXPECT_EQ(open_seconds(1, 60, 50), 1) << "the failover discards this WAL";
    EXPECT_EQ(open_seconds(100, 0, 0), 100);
    EXPECT_EQ(open_seconds(5, 55, 0), 5) << "it has time to connect to the new primary";
    EXPECT_EQ(open_seconds(100, 55, 55), 100);
}

TEST_F(AgeOfReads, AnOldStandbyServesInAnOutageButNotInAFailover) {
    open_seconds(1, 50, 50);
    open_seconds(20, 51, 0);
    EXPECT_EQ(open_seconds(2, 0, 0), 0);
    EXPECT_EQ(open_seconds(100, 0, 0), 100);
    EXPECT_EQ(open_seconds(1, 52, 0), 0);
    EXPECT_EQ(until, now) << "transactions that have begun in the outage may finish";
}

TEST_F(AgeOfReads, AFreezeIsNoTimeWithoutAPrimary) {
    open_seconds(1, 50, 50);
    now += std::chrono::hours(1);
    EXPECT_EQ(open_seconds(1, 0, 0), 0);
    EXPECT_EQ(open_seconds(5, 60, 50), 0);
}

} // namespace
} // namespace pg_ha
