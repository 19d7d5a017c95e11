// SPDX-License-Identifier: PostgreSQL
//
// Single scenes of a session, against the model.
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

class SessionScene : public testing::Test, public Bench {
protected:
    void SetUp() override { ASSERT_EQ(settle(), "RKZ"); }

    // The backend runs the request, and none of its answer arrives.
    void lose_answer_of(const std::string &request, bool loses_commit) {
        session.from_client(request);
        step(0);
        crash(loses_commit);
    }

    template <class Message> void report(const Message &content) {
        std::string bytes;
        put_routing(bytes, content);
        session.from_server(bytes);
    }
};

TEST_F(SessionScene, AnIdleSessionNeedsNoServerUntilItsNextRequest) {
    ASSERT_EQ(ask(parse("s", "WRITE 1") + message('S')), "1Z");
    crash(false);
    EXPECT_FALSE(session.wants_server());
    EXPECT_EQ(ask(run("s") + message('S')), "2CZ");
    EXPECT_EQ(counters.sessions_moved, 1U);
}

TEST_F(SessionScene, AStatementWhoseResultTypesHaveChangedIsLeftOut) {
    ask(parse("s", "WRITE 1") + message('S'));
    signature++;
    crash(false);
    EXPECT_EQ(ask(run("s") + message('S')), "E(26000)Z");
}

TEST_F(SessionScene, AClosedStatementIsNotRestored) {
    ask(parse("s", "WRITE 1") + message('C', zero_terminated("Ss")) + message('S'));
    crash(false);
    EXPECT_EQ(ask(parse("s", "WRITE 3") + message('S')), "1Z");
}

TEST_F(SessionScene, ARequestThatBeginsWithAnAnsweredParseIsSentAgain) {
    ASSERT_EQ(ask(parse("s", "WRITE 1") + message('H')), "1");
    lose_answer_of(run("s") + message('S'), true);
    EXPECT_EQ(settle(), "2CZ");
    EXPECT_EQ(database.copies_of("WRITE 1"), 1U);
}

TEST_F(SessionScene, ACommitWhoseRowsNeverArrivedEndsWithoutAnError) {
    lose_answer_of(query("WRITE 2"), false);
    EXPECT_EQ(settle(), "");
    EXPECT_TRUE(session.has_ended());
}

TEST_F(SessionScene, NoTimeoutIsReportedWhileACommitIsPossible) {
    lose_answer_of(query("WRITE 1"), false);
    session.time_out({"57P03", "no primary"});
    EXPECT_EQ(settle(), "");
}

TEST_F(SessionScene, ARequestThatWasNeverSentTimesOutWithAnError) {
    crash(false);
    session.from_client(query("WRITE 1"));
    session.time_out({"57P03", "no primary"});
    EXPECT_EQ(settle(), "E(57P03)");
}

TEST_F(SessionScene, ARequestIsNotRepeatedAfterExternalEffects) {
    session.from_client(query("WRITE 1"));
    report(routing::ExternalEffects{});
    session.server_lost(Loss::closed);
    EXPECT_EQ(settle(), "E(40001)Z");
    EXPECT_EQ(ask(query("WRITE 3")), "CZ");
    EXPECT_EQ(database.copies_of("WRITE 1"), 0U);
}

TEST_F(SessionScene, ARequestMayCrashOnlyTwoBackends) {
    session.from_client(query("WRITE 1"));
    session.server_lost(Loss::closed);
    while (session.is_waiting())
        step();
    session.server_lost(Loss::closed);
    EXPECT_EQ(settle(), "E(40001)Z");
}

TEST_F(SessionScene, AWaitingRequestIsCancelledInTheRouter) {
    crash(false);
    session.from_client(parse("", "WRITE 1") + run(""));
    EXPECT_FALSE(session.cancel());
    EXPECT_EQ(ask(message('S') + query("WRITE 3")), "E(57014)ZCZ");
    EXPECT_EQ(database.copies_of("WRITE 1"), 0U);
}

TEST_F(SessionScene, APinnedSessionStaysAndEndsWithItsServer) {
    report(routing::Mobility{routing::Pin::advisory_locks});
    session.leave_server();
    EXPECT_TRUE(session.has_server());
    crash(false);
    EXPECT_EQ(settle(), "E(57P01)");
    EXPECT_EQ(counters.sessions_ended["advisory_locks"], 1U);
}

TEST_F(SessionScene, AReportOfAnUnknownKindPinsTheSession) {
    session.from_server(message(routing::message_type, "?"));
    EXPECT_EQ(ask(query("WRITE 1")), "CZ");
    crash(false);
    EXPECT_EQ(settle(), "E(57P01)");
    EXPECT_EQ(counters.sessions_ended["unreadable_message"], 1U);
}

// The report may have forbidden it.
TEST_F(SessionScene, ARequestIsNotRepeatedAfterAnUnreadableReport) {
    session.from_client(query("WRITE 1"));
    session.from_server(message(routing::message_type, {&routing::Mobility::kind, 1}));
    crash(false);
    EXPECT_EQ(settle(), "");
    EXPECT_TRUE(session.has_ended());
    EXPECT_EQ(database.copies_of("WRITE 1"), 0U);
}

TEST_F(SessionScene, AnUnknownVerdictEndsTheSessionWithoutAnError) {
    lose_answer_of(query("WRITE 1"), false);
    step(0);
    report(routing::Welcome{"cluster"});
    session.from_server(message('R', std::string(4, '\0')));
    report(routing::Outcome{routing::Verdict{3}});
    EXPECT_EQ(settle(), "");
    EXPECT_EQ(counters.sessions_ended["outcome_unknown"], 1U);
}

TEST(SplitSession, AReaderIsDroppedAfterAnUnreadableReport) {
    Bench bench({.splits = true});
    ASSERT_EQ(bench.settle(), "RKZ");
    bench.session.from_client(query("SELECT 1"));
    ASSERT_TRUE(bench.session.wants_reader());
    bench.session.reader_connected({});
    Backend standby(bench.database);
    standby.receive(bench.session.to_reader);
    bench.session.from_reader(standby.output);
    ASSERT_TRUE(bench.session.has_reader());
    bench.session.from_reader(message(routing::message_type, {&routing::ReadTransaction::kind, 1}));
    EXPECT_FALSE(bench.session.has_reader());
}

TEST_F(SessionScene, ASyncDuringCopyHasNoAnswer) {
    session.from_client(parse("", "COPY") + run("") + message('S'));
    session.from_server(message('1') + message('2') + message('G'));
    session.from_client(message('d', "1\n") + message('c') + message('S'));
    session.from_server(message('C') + message('Z', "I"));
    session.leave_server();
    EXPECT_FALSE(session.has_server());
}

TEST_F(SessionScene, AFailedCopyWithASyncInFlightPinsTheSession) {
    session.from_client(parse("", "COPY") + run("") + message('S'));
    std::string error;
    put_error(error, "ERROR", {"22P04", "bad data"});
    session.from_server(message('1') + message('2') + message('G') + error);
    EXPECT_FALSE(session.can_move());
}

TEST_F(SessionScene, ALargeAnswerIsNotHeldBack) {
    session.from_client(query("WRITE 1"));
    session.from_server(message('D', std::string(1000, 'x')));
    EXPECT_EQ(session.output.to_client, "");
    session.from_server(message('D', std::string(Conversation::held_bytes_max, 'x')));
    EXPECT_GT(session.output.to_client.size(), Conversation::held_bytes_max);
}

TEST_F(SessionScene, AWaitingClientIsNotReadWithoutLimit) {
    crash(false);
    session.from_client(query(std::string(100000, 'x')));
    EXPECT_FALSE(session.takes_client_data());
}

TEST_F(SessionScene, AReadWaitsUntilTheServerHasReplayedTheRequiredCommit) {
    session.require_position({1, 0, 500});
    EXPECT_EQ(ask(query("WRITE 1")), "");
    session.probe_replay();
    EXPECT_EQ(settle(), "");
    session.probe_replay();
    report(routing::Reached{{1, 0, 500}});
    EXPECT_EQ(settle(), "CZ");
}

} // namespace
} // namespace pg_ha::router::model
