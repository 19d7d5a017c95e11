// SPDX-License-Identifier: PostgreSQL
//
// The named member wins a switchover although the primary's WAL keeps growing, or the primary stays.
#include "schedule.hpp"

namespace {

// n1 switches over to n2, and n3 is its rival.
class NamedSwitchover : public Schedule {
protected:
    void reply(unsigned from, std::uint64_t received, bool from_keepalive = false) {
        HeartbeatReply said = confirmation(now, disk.configuration.version, report(from, 1));
        said.self.local.position = position(1, received);
        said.self.local.replayed = Lsn{1000};
        said.from_keepalive = from_keepalive;
        hear(from, 1, said);
    }
    void announce() {
        start_and_lead();
        reply(2, 1000);
        step(Switchover{id(2)});
        sample();
        pass(milliseconds(2));
        EXPECT_EQ(sent<Heartbeat>().back().successor, NodeId::none) << "slow replay must cost no stream";
        reply(2, 1000);
        pass(milliseconds(2));
        ASSERT_EQ(sent<Heartbeat>().back().successor, id(2));
    }
    void resign() {
        announce();
        reply(3, 1000);
        pass(milliseconds(2));
        ASSERT_EQ(role(), Role::deposed);
    }
    void hear_members_for(Duration time, std::initializer_list<unsigned> members) {
        for (const Instant end = now + time; now < end; pass(milliseconds(100)))
            for (const unsigned member : members) {
                Heartbeat heartbeat;
                heartbeat.config_version = disk.configuration.version;
                heartbeat.self = report(member, 1);
                hear(member, 1, heartbeat);
            }
    }

    // The node under test is n3.
    void hear_primary(NodeId successor, Duration age = {}) {
        Heartbeat heartbeat = primary_heartbeat(1, 1);
        heartbeat.sent -= age;
        heartbeat.successor = successor;
        hear(1, 1, heartbeat);
    }
    void stream_as_rival() {
        start(3);
        hear_primary(NodeId::none);
        sample();
        ASSERT_EQ(all<OpenGate>().size(), 1U);
        pass(milliseconds(10));
        out.clear();
    }
};

TEST_F(NamedSwitchover, WaitsUntilTheSuccessorHasAllThatTheRivalMayHave) {
    announce();
    local.position = position(1, 3000);
    reply(2, 3000);
    pass(milliseconds(10));
    EXPECT_EQ(role(), Role::primary) << "n3 still streams";
    local.position = position(1, 5000);
    reply(3, 2000);
    pass(milliseconds(10));
    local.position = position(1, 9000);
    reply(2, 4999);
    pass(milliseconds(10));
    EXPECT_EQ(role(), Role::primary) << "n3 may still be flushing more than it has reported";
    reply(2, 5000);
    EXPECT_EQ(sent<Resign>().at(0).successor, id(2));
}

TEST_F(NamedSwitchover, IsCanceledIfTheRivalDoesNotStopItsStream) {
    announce();
    for (int i = 0; i < 31; i++) {
        reply(2, 1000);
        reply(3, 1000, true);
        pass(milliseconds(100));
    }
    EXPECT_TRUE(has_lease());
    EXPECT_NE(node->status(now).reason.find("could lose against n3"), std::string::npos);
    EXPECT_EQ(sent<Heartbeat>().back().successor, NodeId::none);
}

TEST_F(NamedSwitchover, IsCanceledIfAVoterDiesThatTheSuccessorNeeds) {
    announce();
    step(PeerGone{id(3)});
    EXPECT_TRUE(sent<Resign>().empty());
    EXPECT_TRUE(has_lease());
}

TEST_F(NamedSwitchover, TheOldPrimaryRestartsWhenItKnowsTheWinner) {
    resign();
    hear_members_for(seconds(2), {2, 3});
    EXPECT_TRUE(node->status(now).awaits_successor);
    EXPECT_TRUE(all<Demote>().empty());
    hear(2, 2, primary_heartbeat(2, 2));
    EXPECT_FALSE(node->status(now).awaits_successor);
    pass(milliseconds(20));
    EXPECT_EQ(all<Demote>().size(), 1U);
}

TEST_F(NamedSwitchover, TheOldPrimaryRestartsSoonIfTheOthersCannotElect) {
    resign();
    step(PeerGone{id(3)});
    hear_members_for(milliseconds(300), {2});
    EXPECT_EQ(all<Demote>().size(), 1U);
}

TEST_F(NamedSwitchover, TheRivalStopsItsStreamBeforeItRepliesAndResumesAfterACancellation) {
    stream_as_rival();
    hear_primary(id(2));
    const auto first = [this](auto matches) { return std::ranges::find_if(out, matches) - out.begin(); };
    EXPECT_LT(first([](const Output &o) { return std::holds_alternative<CloseGate>(o); }),
              first([](const Output &o) { return std::holds_alternative<Send>(o); }));
    hear_primary(NodeId::none, milliseconds(1));
    pass(milliseconds(500));
    EXPECT_TRUE(all<OpenGate>().empty()) << "that heartbeat was older";
    hear_primary(NodeId::none);
    EXPECT_EQ(all<OpenGate>().size(), 1U);
}

TEST_F(NamedSwitchover, TheRivalWaitsForASlowSuccessorButNotForEver) {
    stream_as_rival();
    hear(1, 1, Resign{false, id(2)});
    EXPECT_EQ(all<CloseGate>().size(), 1U) << "also if the primary has announced nothing, as before release 1.4";
    hear_members_for(milliseconds(5900), {2});
    EXPECT_TRUE(sent<VoteRequest>().empty());
    hear_members_for(milliseconds(300), {2});
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(NamedSwitchover, TheRivalDoesNotWaitForADeadSuccessor) {
    stream_as_rival();
    hear(1, 1, Resign{false, id(2)});
    step(PeerGone{id(2)});
    pass(milliseconds(250));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(NamedSwitchover, TheSuccessorDoesNotGiveWayToTheOldPrimary) {
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    hear(1, 1, Resign{false, id(2)});
    hear(1, 1, StandNow{});
    pass(milliseconds(1));
    hear(1, 1, VoteReply{true, term(2), false, Refusal::position_behind, position(1, 9000), {}});
    win(2);
    EXPECT_EQ(role(), Role::promoting);
}

} // namespace
