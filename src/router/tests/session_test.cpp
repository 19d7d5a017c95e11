// SPDX-License-Identifier: PostgreSQL
//
// Single scenes of a session, against the model.
#include "model.hpp"
#include "os/files.hpp"
#include "router/protocol/text.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

std::string failure() {
    std::string bytes;
    put_error(bytes, "ERROR", {"22P04", "bad data"});
    return bytes;
}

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
        session.from_server(0, bytes);
    }
};

TEST_F(SessionScene, AnIdleSessionNeedsNoServerUntilItsNextRequest) {
    ASSERT_EQ(ask(parse("s", "WRITE 1") + message('S')), "1Z");
    crash(false);
    EXPECT_FALSE(session.wants_backend(0));
    EXPECT_EQ(ask(run("s") + message('S')), "2CZ");
    EXPECT_EQ(counters.sessions_moved, 1U);
}

TEST_F(SessionScene, WithoutAContractAStatementWhoseResultTypesHaveChangedIsLeftOut) {
    database.reports_contracts = false;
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
    EXPECT_TRUE(session.core().has_ended());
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
    session.server_lost(0, Loss::closed);
    EXPECT_EQ(settle(), "E(08007)");
    EXPECT_EQ(database.copies_of("WRITE 1"), 0U);
}

TEST_F(SessionScene, ARequestMayCrashOnlyTwoBackends) {
    session.from_client(query("WRITE 1"));
    session.server_lost(0, Loss::closed);
    while (session.is_waiting())
        step();
    session.server_lost(0, Loss::closed);
    EXPECT_EQ(settle(), "E(08007)");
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
    EXPECT_FALSE(session.is_leaving());
    crash(false);
    EXPECT_EQ(settle(), "E(57P01)");
    EXPECT_EQ(counters.sessions_ended["advisory_locks"], 1U);
}

TEST_F(SessionScene, AReportOfAnUnknownKindPinsTheSession) {
    session.from_server(0, message(routing::message_type, "?"));
    EXPECT_EQ(ask(query("WRITE 1")), "CZ");
    crash(false);
    EXPECT_EQ(settle(), "E(57P01)");
    EXPECT_EQ(counters.sessions_ended["unreadable_message"], 1U);
}

// The report may have forbidden it.
TEST_F(SessionScene, ARequestIsNotRepeatedAfterAnUnreadableReport) {
    session.from_client(query("WRITE 1"));
    session.from_server(0, message(routing::message_type, {&routing::Mobility::kind, 1}));
    crash(false);
    EXPECT_EQ(settle(), "");
    EXPECT_TRUE(session.core().has_ended());
    EXPECT_EQ(database.copies_of("WRITE 1"), 0U);
}

TEST_F(SessionScene, AnUnknownVerdictEndsTheSessionWithoutAnError) {
    lose_answer_of(query("WRITE 1"), false);
    step(0);
    report(routing::Welcome{"cluster", "", routing::own_capabilities});
    session.from_server(0, message('R', std::string(4, '\0')));
    report(routing::Outcome{routing::Verdict{3}});
    EXPECT_EQ(settle(), "");
    EXPECT_EQ(counters.sessions_ended["outcome_unknown"], 1U);
}

TEST_F(SessionScene, ASyncDuringCopyHasNoAnswer) {
    session.from_client(parse("", "COPY") + run("") + message('S'));
    session.from_server(0, message('1') + message('2') + message('G'));
    session.from_client(message('d', "1\n") + message('c') + message('S'));
    session.from_server(0, message('C') + message('Z', "I"));
    EXPECT_EQ(received(), "12GCZ");
    EXPECT_TRUE(export_session(session.core()));
}

TEST_F(SessionScene, AFailedCopyMayOrMayNotHaveReadItsSync) {
    for (const std::string &spare : {message('Z', "I"), std::string()}) {
        session.from_client(parse("", "COPY") + run("") + message('S'));
        session.from_server(0, message('1') + message('2') + message('G'));
        session.from_client(message('c') + message('S') + query("WRITE 1"));
        session.from_server(0, failure() + message('Z', "I") + spare);
        received();
        EXPECT_FALSE(export_session(session.core())) << "the query has no answer yet";
        session.from_server(0, message('C') + message('Z', "I"));
        EXPECT_EQ(received(), "CZ");
        EXPECT_TRUE(export_session(session.core()));
    }
}

TEST_F(SessionScene, AFailedCopyInAPipelinePinsTheSession) {
    session.from_client(parse("", "COPY") + run("") + message('S'));
    session.from_server(0, message('1') + message('2') + message('G'));
    session.from_client(message('c') + run("") + message('S'));
    session.from_server(0, failure());
    EXPECT_FALSE(session.core().can_move());
}

TEST_F(SessionScene, AfterAnErrorAQueryEndsNoRequest) {
    EXPECT_EQ(ask(run("absent") + query("WRITE 1") + query("WRITE 3")), "E(26000)");
    EXPECT_EQ(ask(query("WRITE 5") + message('S')), "Z");
    crash(false);
    EXPECT_EQ(ask(query("WRITE 7")), "CZ");
    EXPECT_EQ(database.wal.size(), 1U);
}

TEST_F(SessionScene, AFailedParseDropsTheUnnamedStatement) {
    ask(parse("", "WRITE 1") + message('S'));
    session.from_client(parse("", "nonsense") + message('S'));
    session.from_server(0, failure() + message('Z', "I"));
    received();
    crash(false);
    EXPECT_EQ(ask(run("") + message('S')), "E(26000)Z");
}

TEST_F(SessionScene, AnEffectEndsWithItsTransaction) {
    session.from_client(query("WRITE 1"));
    report(routing::ExternalEffects{});
    settle();
    lose_answer_of(query("WRITE 3"), true);
    EXPECT_EQ(settle(), "CZ");
}

TEST_F(SessionScene, ARequestThatHasOnlyWaitedIsAlwaysSentAgain) {
    report(routing::Mobility{.may_repeat = false});
    session.from_client(query("WRITE 1"));
    report(routing::Unavailable{.before_any_work = true});
    EXPECT_EQ(settle(), "CZ");
}

TEST_F(SessionScene, AListenerWithATicketMovesAtOnce) {
    report(routing::Mobility{.pin = routing::Pin::listen});
    report(routing::Unavailable{.ends_session = true, .ticket = "ticket"});
    EXPECT_TRUE(session.wants_backend(0));
    EXPECT_EQ(settle(), "");
    EXPECT_EQ(counters.sessions_moved, 1U);
}

TEST_F(SessionScene, AListenerWithoutATicketEnds) {
    report(routing::Mobility{.pin = routing::Pin::listen});
    report(routing::Unavailable{.ends_session = true});
    EXPECT_EQ(settle(), "E(57P01)");
    EXPECT_EQ(counters.sessions_ended["listen"], 1U);
}

TEST_F(SessionScene, AWaitingPipelineIsCancelledAsAWhole) {
    crash(false);
    session.from_client(query("BEGIN") + query("WRITE 1"));
    EXPECT_FALSE(session.cancel());
    EXPECT_EQ(settle(), "E(57014)ZE(57014)Z");
    EXPECT_TRUE(database.wal.empty());
}

TEST_F(SessionScene, ARequestBeforeTheEndOfTheConnectionRuns) {
    crash(false);
    session.from_client(query("WRITE 1") + message('X'));
    session.client_closed();
    settle();
    EXPECT_EQ(database.copies_of("WRITE 1"), 1U);
    EXPECT_TRUE(session.core().has_ended());
}

TEST_F(SessionScene, ABackendIsLeftOnlyForOneThatHasLoggedIn) {
    ask(parse("s", "WRITE 1") + message('S'));
    for (const bool refuses : {true, false}) {
        database.refuses_logins = refuses;
        session.leave_server();
        EXPECT_EQ(ask(run("s") + message('S')), "2CZ");
        EXPECT_EQ(session.core().backend(0).is_open(), refuses);
    }
}

TEST_F(SessionScene, TheServerLearnsOfAPinThatTheRouterFinds) {
    ask(parse("s", std::string(routing::message_bytes_max, ' ')) + message('S'));
    EXPECT_EQ(server_at(0).listed_pin, routing::Pin::prepared_statements);
    ask(message('C', zero_terminated("Ss")) + message('S'));
    EXPECT_EQ(server_at(0).listed_pin, routing::Pin::none);
}

TEST_F(SessionScene, AClientCannotSendTheRoutersMessages) {
    EXPECT_EQ(ask(message(routing::message_type, "A")), "E(08P01)");
}

TEST_F(SessionScene, AMessageOverPostgresLimitGetsNoErrorWhileAnEarlierOneMayCommit) {
    std::string bind = "B";
    routing::encode(bind, std::uint32_t{0x3fffffff});
    session.from_client(parse("s", "WRITE 1") + run("s") + bind + std::string(200, ' '));
    EXPECT_TRUE(session.core().has_ended());
    EXPECT_EQ(session.to_client(), "");
}

TEST(Wire, TheLimitsOfMessagesAreThoseOfPostgres) {
    const auto is_too_long = [](char type, std::uint32_t length) {
        std::string header{type};
        routing::encode(header, length);
        return is_too_long_for_server({type, true, false, header});
    };
    EXPECT_FALSE(is_too_long('B', 0x3ffffffe));
    EXPECT_TRUE(is_too_long('B', 0x3fffffff));
    EXPECT_TRUE(is_too_long('d', 0x3fffffff));
    EXPECT_FALSE(is_too_long('E', 10000));
    EXPECT_TRUE(is_too_long('E', 10001));
}

TEST(Text, OnlyValidUtf8Passes) {
    EXPECT_EQ(valid_utf8("m\xC3\xBCller \xF0\x9F\x98\x80"), "m\xC3\xBCller \xF0\x9F\x98\x80");
    EXPECT_EQ(valid_utf8("m\xFCller\xC3"), R"(m\xFCller\xC3)");
    EXPECT_EQ(valid_utf8("\xC0\xAF\xED\xA0\x80"), R"(\xC0\xAF\xED\xA0\x80)");
    EXPECT_EQ(quoted_for_log("a\"\n\\\xFC"), R"("a'\x0A\x5C\xFC")");
}

TEST_F(SessionScene, ItEndsGentlyAfterItsTransaction) {
    ask(query("BEGIN"));
    session.end_between_transactions({"57P01", "the router stops"});
    EXPECT_EQ(ask(query("COMMIT")), "CZE(57P01)");
}

TEST_F(SessionScene, AnExportedSessionIsImportedWhole) {
    report(routing::SequenceValue{9, true, 4, 9});
    report(routing::CustomSetting{"app.tenant"});
    ask(parse("s", "WRITE 1") + message('S'));
    const std::string bytes = export_session(session.core()).value_or("");
    EXPECT_NE(bytes.find("WRITE 1"), std::string::npos);
    const std::unique_ptr<Session> imported = import_session(bytes, counters);
    EXPECT_EQ(imported ? export_session(imported->core()) : std::nullopt, bytes);
    EXPECT_FALSE(import_session(bytes.substr(0, bytes.size() - 1), counters));
}

TEST_F(SessionScene, ASessionThatRelease1_6HasExportedIsImported) {
    report(routing::SequenceValue{9, true, 4, 9});
    report(routing::CustomSetting{"app.tenant"});
    ask(parse("s", "WRITE 1") + message('S'));
    const SessionState &expected = session.core().conversation().state();
    const std::unique_ptr<Session> imported =
        import_session(os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/1.6/exported_session"), counters);
    ASSERT_TRUE(imported);
    const SessionState &state = imported->core().conversation().state();
    EXPECT_EQ(state.custom_settings, expected.custom_settings);
    EXPECT_EQ(state.encoded_sequences(), expected.encoded_sequences());
    EXPECT_EQ(state.statements.named().at("s").message(), expected.statements.named().at("s").message());
    EXPECT_EQ(imported->core().conversation().mobility(),
              (routing::Mobility{.may_replay = true, .ends_with_transaction = true}));
}

TEST_F(SessionScene, ALargeAnswerIsNotHeldBack) {
    session.from_client(query("WRITE 1"));
    session.from_server(0, message('D', std::string(1000, 'x')));
    EXPECT_EQ(session.to_client(), "");
    session.from_server(0, message('D', std::string(Conversation::held_bytes_max, 'x')));
    EXPECT_GT(session.to_client().size(), Conversation::held_bytes_max);
}

TEST_F(SessionScene, AWaitingClientIsNotReadWithoutLimit) {
    crash(false);
    session.from_client(query(std::string(100000, 'x')));
    EXPECT_FALSE(session.takes_client_data());
}

TEST_F(SessionScene, TheRouterEndsARequestThatHasOnlyPrepared) {
    ASSERT_EQ(ask(parse("", "WRITE 1") + message('H')), "1");
    session.end_unfinished_request();
    EXPECT_EQ(settle(), "");
    EXPECT_TRUE(session.core().is(State::detached) && !session.core().has_request());
    crash(false);
    EXPECT_EQ(ask(run("") + message('S')), "2CZ");
}

TEST_F(SessionScene, AfterAnErrorInThatRequestItSkipsUpToTheClientsSync) {
    ask(parse("s", "WRITE 1") + message('S'));
    ASSERT_EQ(ask(parse("s", "WRITE 3") + message('H')), "E(42P05)");
    session.end_unfinished_request();
    EXPECT_TRUE(session.core().is(State::detached) && !session.core().has_request());
    EXPECT_EQ(ask(run("s") + message('S')), "Z");
    EXPECT_TRUE(database.wal.empty());
    EXPECT_EQ(ask(run("s") + message('S')), "2CZ");
}

TEST_F(SessionScene, ACancelThatComesTooLateForAParseFailsNoLaterStatement) {
    session.from_client(parse("s", "WRITE 1") + message('H'));
    EXPECT_TRUE(session.cancel());
    ASSERT_EQ(settle(), "1");
    lose_answer_of(run("s") + message('S'), true);
    EXPECT_EQ(settle(), "2CZ");
}

TEST_F(SessionScene, ItEndsNoRequestThatHasRunOrIsInATransaction) {
    ask(parse("", "WRITE 1") + run("") + message('H'));
    EXPECT_FALSE(session.has_unfinished_request());
    ask(message('S') + query("BEGIN") + parse("", "WRITE 3") + message('H'));
    EXPECT_FALSE(session.has_unfinished_request());
}

TEST_F(SessionScene, AStatementThatWasPreparedWithoutSyncWaitsForALaterCommit) {
    ask(parse("s", "WRITE 1") + message('H'));
    session.require_position({1, 0, 500});
    EXPECT_EQ(ask(run("s") + message('S')), "");
    session.probe_wal();
    report(routing::Reached{{1, 0, 500}});
    EXPECT_EQ(settle(), "2CZ");
}

TEST(SessionStates, AChangeWithoutItsPreconditionsIsRefused) {
    Counters counters;
    SessionCore core(startup_of_app(), {}, counters);
    EXPECT_THROW(core.enter(State::replaying), BrokenInvariant);
    EXPECT_THROW(core.enter(State::detached), BrokenInvariant) << "it has not logged in";
    core.finish_login({});
    EXPECT_THROW(core.enter(State::forwarding), BrokenInvariant) << "it has no backend";
    EXPECT_THROW(core.enter(State::replaying), BrokenInvariant) << "it has no transaction";
    EXPECT_THROW(core.enter(State::routing), BrokenInvariant) << "it is not on the split port";
    core.enter(State::ended);
    EXPECT_THROW(core.enter(State::detached), BrokenInvariant);
}

TEST_F(SessionScene, AReadWaitsUntilTheServerHasReplayedTheRequiredCommit) {
    session.require_position({1, 0, 500});
    EXPECT_EQ(ask(query("WRITE 1")), "");
    session.probe_wal();
    EXPECT_EQ(settle(), "");
    session.probe_wal();
    report(routing::Reached{{1, 0, 500}});
    EXPECT_EQ(settle(), "CZ");
}

} // namespace
} // namespace pg_ha::router::model
