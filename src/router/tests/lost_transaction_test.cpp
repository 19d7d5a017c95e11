// SPDX-License-Identifier: PostgreSQL
//
// A session with pg_ha.on_lost_transaction = disconnect, against the model. It ends wherever another one gets 40001,
// and nowhere else. With pg_ha.replay_transactions = finish, some transactions are not lost.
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

TEST_P(LostTransaction, AnIdleOneLearnsItAtItsNextRequest) {
    begin(transaction);
    crash(false);
    EXPECT_EQ(settle(), "");
    EXPECT_FALSE(session.core().has_ended());
    EXPECT_EQ(counters.lost_transactions["rolled_back"], 1U);
    EXPECT_EQ(ask(query("WRITE 3")), loss());
    EXPECT_EQ(counters.sessions_ended["transaction_lost"], GetParam() ? 1U : 0U);
    EXPECT_EQ(counters.sessions_moved, GetParam() ? 0U : 1U);
    EXPECT_EQ(counters.lost_transactions["rolled_back"], 1U);
}

TEST_P(LostTransaction, SoDoesAPinnedOneUnlessItHasALockOrListens) {
    for (const routing::Pin pin :
         {routing::Pin::temporary_objects, routing::Pin::listen, routing::Pin::advisory_locks}) {
        Bench other;
        other.settle();
        other.ask(transaction);
        other.server_at(0).report(routing::Mobility{.pin = routing::Pin::temporary_objects, .later_pins = bit_of(pin)});
        other.settle();
        other.crash(false);
        const bool is_urgent = pin != routing::Pin::temporary_objects;
        EXPECT_EQ(other.received(), is_urgent ? "E(57P01)" : "");
        EXPECT_EQ(other.ask(query("")), is_urgent ? "" : "E(57P01)");
        EXPECT_EQ(other.session.take_losses().guard, pin == routing::Pin::advisory_locks);
    }
}

TEST_P(LostTransaction, AHolderWithATicketReportsItsLockAtOnceIfItWillEnd) {
    begin(transaction);
    server_at(0).report(routing::Mobility{.pin = routing::Pin::advisory_locks, .ends_with_transaction = GetParam()});
    server_at(0).report(routing::Unavailable{.ends_session = true, .ticket = "ticket"});
    step();
    EXPECT_EQ(session.take_losses().guard, GetParam());
}

TEST_P(LostTransaction, OneThatHasOnlyBegunMoves) {
    database.finishes = true;
    begin(query("BEGIN") + query("SET a"));
    crash(false);
    EXPECT_EQ(ask(query("WRITE 1") + query("COMMIT")), "CZCZ");
    ask(query("BEGIN"));
    EXPECT_EQ(lose_answer_of(query("WRITE 3"), false), "CZ");
    EXPECT_EQ(counters.lost_transactions["rolled_back"], 0U);
}

TEST_P(LostTransaction, OneWhoseCommitWasSentIsFinishedOnce) {
    database.finishes = true;
    begin(transaction);
    EXPECT_EQ(lose_answer_of(query("COMMIT"), true), "CZ");
    EXPECT_TRUE(server_at(0).checks_locks);
    ask(transaction + parse("", "COMMIT") + message('S'));
    EXPECT_EQ(lose_answer_of(run("") + message('S'), true), "2CZ");
    ask(transaction);
    EXPECT_EQ(lose_answer_of(query("COMMIT"), false), "CZ");
    EXPECT_EQ(database.copies_of("WRITE 1"), 3U);
}

TEST_P(LostTransaction, UnlessAnAnswerDiffers) {
    database.finishes = true;
    begin(query("BEGIN") + query("TAKE a"));
    database.value++;
    EXPECT_EQ(lose_answer_of(query("COMMIT"), true), loss());
    EXPECT_TRUE(database.wal.empty());
}

TEST_P(LostTransaction, OrItHasReadMuch) {
    database.finishes = true;
    begin(query("BEGIN") + query("WRITE " + std::string(20000, '2')));
    EXPECT_EQ(lose_answer_of(query("COMMIT"), true), loss());
}

TEST_P(LostTransaction, OrTheNextServerCannotCheckItsLocks) {
    database.finishes = true;
    begin(transaction);
    database.capabilities &= ~routing::finishes_transactions;
    EXPECT_EQ(lose_answer_of(query("COMMIT"), true), loss());
}

TEST_P(LostTransaction, ARequestOnItsWayCountsAsSent) {
    database.finishes = true;
    begin(transaction);
    crash(false);
    EXPECT_EQ(ask(query("COMMIT")), "CZ");
    ask(transaction);
    crash(false);
    session.settle_transaction();
    EXPECT_EQ(ask(query("COMMIT")), loss());
    EXPECT_EQ(database.copies_of("WRITE 1"), 1U);
}

TEST_P(LostTransaction, ABatchOfInsertsContinuesButNoOtherWork) {
    database.finishes = true;
    begin(query("BEGIN") + query("INSERT 1"));
    EXPECT_EQ(lose_answer_of(query("INSERT 3"), false), "CZ");
    EXPECT_EQ(ask(query("COMMIT") + transaction), "CZCZCZ");
    EXPECT_EQ(database.copies_of("INSERT 1") + database.copies_of("INSERT 3"), 2U);
    EXPECT_EQ(lose_answer_of(query("INSERT 5"), false), loss());
}

TEST_P(LostTransaction, ASessionThatEndsWithItsClientGetsItsCommit) {
    begin("");
    session.from_client(query("WRITE 1"));
    step(0);
    session.end_with_client();
    EXPECT_EQ(settle(), "CZE(57P01)");
    EXPECT_EQ(counters.sessions_ended["client_lost_lock"], 1U);
}

TEST_P(LostTransaction, ButNoSecondAttempt) {
    database.replays = true;
    begin(transaction);
    session.from_client(query("COMMIT"));
    step(0);
    crash(true);
    session.end_with_client();
    EXPECT_EQ(settle(), "E(57P01)");
    EXPECT_TRUE(database.wal.empty());
}

TEST_P(LostTransaction, ANamedStatementAfterManyUnnamedOnesPinsNoSession) {
    std::string unnamed;
    for (int i = 0; i < 90; i++)
        unnamed += parse("", "WRITE " + std::string(100000, '1'));
    begin(unnamed + parse("a", "WRITE 1") + message('S'));
    EXPECT_TRUE(session.core().can_move());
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
