// SPDX-License-Identifier: PostgreSQL
//
// A session whose transaction holds a guarding lock, against the model. It must never outlive that lock unnoticed.
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

struct LockHolder : testing::Test, Bench {
    void begin() {
        settle();
        ask(query("BEGIN") + query("WRITE 1"));
    }

    void report_lock() {
        server_at(0).report(routing::Mobility{.may_replay = database.replays, .holds_transaction_locks = true});
    }

    void begin_with_lock() {
        begin();
        report_lock();
        settle();
    }

    // The backend runs the request, and none of its answer arrives.
    std::string lose_answer_of(const std::string &request, bool loses_commit) {
        session.from_client(request);
        step(0);
        crash(loses_commit);
        return settle();
    }
};

TEST_F(LockHolder, EndsAtOnceIfItIsIdle) {
    begin_with_lock();
    crash(false);
    EXPECT_EQ(received(), "E(57P01)");
}

TEST_F(LockHolder, EndsWithAPingInFlight) {
    begin_with_lock();
    EXPECT_EQ(lose_answer_of(query(""), false), "E(57P01)");
    EXPECT_EQ(counters.sessions_ended["transaction_locks"], 1U);
}

TEST_F(LockHolder, EndsIfItsCommitWasLost) {
    begin_with_lock();
    EXPECT_EQ(lose_answer_of(query("COMMIT"), true), "E(57P01)");
}

TEST_F(LockHolder, ContinuesIfItsCommitHasReleasedTheLock) {
    begin_with_lock();
    EXPECT_EQ(lose_answer_of(query("COMMIT"), false), "CZ");
    EXPECT_EQ(ask(query("")), "IZ");
}

TEST_F(LockHolder, IsNotReplayed) {
    database.replays = true;
    begin_with_lock();
    EXPECT_EQ(lose_answer_of(query(""), false), "E(57P01)");
}

TEST_F(LockHolder, EndsIfTheReportHasCrossedARequest) {
    begin();
    session.from_client(query(""));
    session.core().main().to_server.clear();
    report_lock();
    step();
    crash(false);
    EXPECT_EQ(settle(), "E(57P01)");
}

TEST_F(LockHolder, EndsIfTheReportFollowsAReplay) {
    database.replays = true;
    begin();
    crash(false);
    settle();
    report_lock();
    settle();
    crash(false);
    EXPECT_EQ(received(), "E(57P01)");
}

} // namespace
} // namespace pg_ha::router::model
