// SPDX-License-Identifier: PostgreSQL
//
// A machine that is put back to an earlier time with its memory (a snapshot of a virtual machine with its RAM) goes on in
// the middle of its run.  It has forgotten votes and WAL that others count on, and nothing on its disks tells.
#include "schedule.hpp"

namespace {

class PutBack : public Schedule {
protected:
    Heard known{}; // of the node, to those who speak to it

    void say(unsigned from, unsigned in_term, Body body) {
        Message message{cluster, id(from), node->durable().self, static_cast<Incarnation>(1), term(in_term), std::move(body)};
        message.heard = known;
        step(Received{message});
    }
    void say_heartbeat(unsigned from, unsigned in_term) {
        Heartbeat heartbeat;
        heartbeat.self = report(from, in_term);
        say(from, in_term, heartbeat);
    }
};

} // namespace

TEST_F(PutBack, AServerPutBackWithItsMemoryHasNoVote) {
    start(3);
    pass(seconds(5)); // n1 is gone
    const Node snapshot = *node;
    say(2, 1, request(false, 2, position(1, 1000)));
    ASSERT_EQ(sent<VoteReply>().size(), 1u);
    ASSERT_TRUE(sent<VoteReply>()[0].granted);
    known.saves = node->durable().saves;

    *node = Node(snapshot);
    out.clear();
    say(1, 1, request(false, 2, position(1, 1000)));
    EXPECT_TRUE(sent<VoteReply>().empty()) << "a second vote in term 2";
    say_heartbeat(1, 1);
    EXPECT_EQ(role(), Role::joining);
    EXPECT_NE(node->durable().self, id(3));
    EXPECT_EQ(node->durable().configuration, Configuration{});
}

// Nothing was saved since the snapshot.  But the WAL that it has confirmed since is gone, too.
TEST_F(PutBack, ALostReportIsEnough) {
    start(3);
    pass(seconds(1));
    const Node snapshot = *node;
    pass(seconds(1));
    known = {node->durable().saves, sent<Heartbeat>().back().self.sequence};
    say_heartbeat(1, 1);
    ASSERT_EQ(role(), Role::standby) << "all that is known of it, it has made";
    *node = Node(snapshot);
    say_heartbeat(1, 1);
    EXPECT_EQ(role(), Role::joining);
}

// It draws its identity from the same numbers as the last time; somebody may have voted as that since.
TEST_F(PutBack, EachTimeItBecomesSomebodyElse) {
    start(3);
    const Node snapshot = *node;
    known.saves = 99;
    std::set<NodeId> identities;
    for (int i = 0; i < 3; ++i) {
        *node = Node(snapshot);
        say_heartbeat(2, 1);
        identities.insert(node->durable().self);
    }
    EXPECT_EQ(identities.size(), 3u);
}

TEST_F(PutBack, APrimaryIsFencedAtOnce) {
    start_as_primary();
    pass(milliseconds(1));
    step(Tick{});
    answer(2, 1);
    ASSERT_TRUE(has_lease());
    known.saves = node->durable().saves + 1;
    say(2, 1, confirmation(now, node->durable().configuration.version, report(2, 1)));
    EXPECT_FALSE(has_lease());
    EXPECT_EQ(role(), Role::deposed);
    EXPECT_NE(node->durable().self, id(1));
}

TEST_F(PutBack, EachMemberIsToldWhatIsKnownOfItsSaves) {
    start(2);
    Message message{cluster, id(3), id(2), static_cast<Incarnation>(1), term(1), Heartbeat{}};
    std::get<Heartbeat>(message.body).self = report(3, 1);
    message.saves = 9;
    step(Received{message});
    EXPECT_EQ(node->heard_of(id(3)), (Heard{9, 0}));
    EXPECT_EQ(node->heard_of(id(1)), Heard{});
    std::get<Heartbeat>(message.body).self = report(3, 1);
    std::get<Heartbeat>(message.body).self.saves = 9;
    step(Received{message});
    EXPECT_EQ(node->heard_of(id(3)), (Heard{9, std::get<Heartbeat>(message.body).self.sequence}));
}

// Another standby follows it.  If it is then promoted by hand, its timeline may have the number of the primary's and begin at the
// same byte.
TEST_F(PutBack, NobodyStreamsFromWhatStandsInThePlaceOfThePrimary) {
    follow_with(position(1, 1000), 1, {{static_cast<Timeline>(1), Lsn::none}});
    const Member applicant{id(99), "n1", MemberKind::data, false, {"h", 1}, {"h", 2}, 100};
    hear(1, 1, primary_heartbeat(1, 1));
    out.clear();
    hear(99, 0, JoinRequest{applicant, 0});
    EXPECT_TRUE(all<CloseGate>().empty()) << "a copy on another host, and the primary lives";
    pass(seconds(10));
    out.clear();
    hear(99, 0, JoinRequest{applicant, 0});
    EXPECT_EQ(all<CloseGate>().size(), 1u);
    pass(seconds(1));
    EXPECT_TRUE(all<OpenGate>().empty());
    hear(1, 1, primary_heartbeat(1, 1));
    EXPECT_EQ(all<OpenGate>().size(), 1u) << "the primary has spoken";
}
