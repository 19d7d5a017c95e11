// SPDX-License-Identifier: PostgreSQL
//
// The routing of the split port, against the model.
#include "model.hpp"

#include <gtest/gtest.h>

namespace pg_ha::router::model {
namespace {

class SplitScene : public testing::Test, public Bench {
protected:
    SplitScene() : Bench({.splits = true}) {}

    void SetUp() override {
        ASSERT_EQ(settle(), "RKZ");
        ASSERT_EQ(ask(query("READ")), "CZ");
        ASSERT_TRUE(session.core().is_served_by(1));
    }

    std::string read(const std::string &request) {
        session.from_client(request);
        session.give_position({});
        return settle();
    }
};

TEST_F(SplitScene, AReaderIsDroppedAfterAnUnreadableReport) {
    session.from_server(1, message(routing::message_type, {&routing::ReadTransaction::kind, 1}));
    EXPECT_FALSE(session.core().backend(1).is_open());
}

TEST_F(SplitScene, AReadThatWaitsForThePrimarysPositionCanBeCancelled) {
    EXPECT_EQ(ask(query("READ")), "");
    EXPECT_FALSE(session.cancel());
    EXPECT_EQ(settle(), "E(57014)Z");
    EXPECT_EQ(read(query("READ")), "CZ");
}

TEST_F(SplitScene, ATransactionThatCannotBeReplayedFails) {
    ASSERT_EQ(read(query("BEGIN")), "CZ");
    ASSERT_EQ(read(parse("too large to keep", std::string(routing::message_bytes_max, 'x')) + message('S')), "1Z");
    session.server_lost(1, Loss::closed);
    EXPECT_EQ(read(query("READ")), "E(40001)Z");
}

TEST_F(SplitScene, OnlyAPrimaryWithTheLeaseGivesItsPosition) {
    session.from_client(query("READ"));
    for (const bool has_lease : {true, false}) {
        ASSERT_TRUE(session.split()->ask_primary_position());
        put_routing(server_at(0).output, routing::Seen{{1, 0, 500}, has_lease});
        settle();
        EXPECT_EQ(session.split()->take_primary_position().has_value(), has_lease);
    }
}

TEST_F(SplitScene, TheReaderCatchesUpWithAnyNumberOfChanges) {
    for (const int changes : {1, 100}) {
        ask(parse("old", "READ") + message('S'));
        read(query("READ"));
        ASSERT_TRUE(server_at(1).statements.contains("old"));
        ask(message('C', zero_terminated("Sold")) + parse("kept" + std::to_string(changes), "READ") + message('S'));
        for (int i = 0; i < changes; i++)
            ask(parse("s", "READ") + message('C', zero_terminated("Ss")) + message('S'));
        EXPECT_EQ(read(query("READ")), "CZ");
        EXPECT_EQ(server_at(1).statements, server_at(0).statements);
    }
}

TEST_F(SplitScene, ADeclinedRequestSkipsTheStandbyFromThenOn) {
    session.from_client(query("WRITE 1"));
    session.give_position({});
    ASSERT_TRUE(session.split()->reader_is_answering());
    std::string declined;
    put_routing(declined, routing::Declined{});
    session.core().second().to_server.clear();
    session.from_server(1, declined + message('Z', "I"));
    EXPECT_EQ(settle(), "CZ");
    EXPECT_EQ(ask(query("WRITE 1")), "CZ");
    EXPECT_EQ(counters.split_transactions["declined"], 1U);
    EXPECT_EQ(counters.split_transactions["skipped"], 1U);
}

} // namespace
} // namespace pg_ha::router::model
