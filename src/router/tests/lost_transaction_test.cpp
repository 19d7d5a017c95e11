// SPDX-License-Identifier: PostgreSQL
//
// A session with pg_ha.on_lost_transaction = disconnect, against the model. It ends wherever another one gets 40001,
// and nowhere else.
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

struct LostTransaction : testing::TestWithParam<bool>, Bench {
    void begin(const std::string &requests) {
        database.disconnects = GetParam();
        settle();
        ask(requests);
    }

    // The backend runs the request, and none of its answer arrives.
    std::string lose_answer_of(const std::string &request, bool loses_commit) {
        session.from_client(request);
        step(0);
        crash(loses_commit);
        return settle();
    }

    static std::string loss() { return GetParam() ? "E(57P01)" : "E(40001)Z"; }
    const std::string transaction = query("BEGIN") + query("WRITE 1");
};

INSTANTIATE_TEST_SUITE_P(Disconnects, LostTransaction, testing::Bool());

TEST_P(LostTransaction, AnIdleOneEndsAtOnce) {
    begin(transaction);
    crash(false);
    EXPECT_EQ(received(), GetParam() ? loss() : "");
    EXPECT_EQ(counters.sessions_ended["transaction_lost"], GetParam() ? 1U : 0U);
}

TEST_P(LostTransaction, SoDoesOneWithARequest) {
    begin(transaction);
    EXPECT_EQ(lose_answer_of(query("WRITE 3"), false), loss());
}

TEST_P(LostTransaction, ACommitGetsItsOutcome) {
    begin(transaction);
    EXPECT_EQ(lose_answer_of(query("COMMIT"), false), "CZ");
    ask(transaction);
    EXPECT_EQ(lose_answer_of(query("COMMIT"), true), loss());
    EXPECT_EQ(database.copies_of("WRITE 1"), 1U);
}

TEST_P(LostTransaction, AnIdleSessionMovesAndARequestIsRepeated) {
    begin("");
    crash(false);
    EXPECT_EQ(lose_answer_of(query("WRITE 1"), true), "CZ");
    EXPECT_EQ(lose_answer_of(query("BEGIN"), true), "CZ");
    EXPECT_EQ(database.copies_of("WRITE 1"), 1U);
}

TEST_P(LostTransaction, AReplaySavesItUnlessItFails) {
    database.replays = true;
    begin(query("BEGIN") + query("TAKE a"));
    crash(false);
    EXPECT_EQ(ask(query("WRITE 1")), "CZ");
    database.value++;
    crash(false);
    EXPECT_EQ(ask(query("COMMIT")), loss());
}

TEST_P(LostTransaction, ARequestThatIsTooLargeToRepeatCountsToo) {
    begin("");
    session.from_client(query("WRITE " + std::string(2000000, '1')));
    step(0);
    database.wal.clear();
    crash(true);
    EXPECT_EQ(settle(), loss());
}

TEST_P(LostTransaction, APinnedSessionEndsInsteadOfGettingTheErrorOfAFormerPrimary) {
    begin("");
    server_at(0).report(routing::Mobility{.pin = routing::Pin::listen, .hidden_pin = routing::Pin::unlogged_tables});
    settle();
    session.from_client(query("WRITE 1"));
    session.core().main().to_server.clear();
    server_at(0).report(routing::Unavailable{.before_any_work = true});
    put_error(server_at(0).output, "ERROR", {"25006", "not the primary"});
    EXPECT_EQ(settle(), "");
    EXPECT_EQ(counters.sessions_ended["unlogged_tables"], 1U);
}

} // namespace
} // namespace pg_ha::router::model
