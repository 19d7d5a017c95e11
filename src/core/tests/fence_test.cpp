// SPDX-License-Identifier: PostgreSQL
//
// A member that an operator has fenced: no commit waits for it and it never leads, but its vote elects others, whatever
// WAL it has.  Until it has left the sync set its WAL may be needed, and counts as ever.
#include "schedule.hpp"

namespace {

class Fence : public Schedule {
protected:
    const FenceWanted n3{"n3", "bad disk"}, n3_no_more{"n3", std::nullopt};

    std::string obstacle(const Command &command) { return node->obstacle(command, now); }
    void order(const Command &command) { step(command); }
    // Both others stream and have all; what PostgreSQL is asked for is in effect at once.
    void go_on(Duration time) {
        for (const Instant until = now + time; now < until;) {
            now += milliseconds(50);
            step(Sampled{local, {}, local.position.lsn});
            if (node->next_deadline() <= now)
                step(Tick{});
            LocalState theirs;
            theirs.position_known = theirs.streaming = true;
            theirs.position = local.position;
            theirs.replayed = local.position.lsn;
            answer(2, 1, theirs);
            answer(3, 1, theirs);
            const auto asked = all<ApplySync>();
            out.clear();
            for (const ApplySync &apply : asked)
                step(SyncInEffect{apply.rule});
        }
    }
    void lead() {
        start_and_lead();
        go_on(seconds(1));
        ASSERT_TRUE(has_lease());
    }
    void fence_n3(std::vector<NodeId> sync_set) {
        disk.configuration.fences["n3"] = "bad disk";
        disk.configuration.sync.set = std::move(sync_set);
    }
    void without_primary(unsigned self, unsigned other, Position theirs, Duration time) {
        start(self);
        pass(settings.lease_duration);
        hear(1, 1, Resign{false});
        for (const Instant until = now + time; now < until && sent<VoteRequest>().empty(); pass(milliseconds(10))) {
            Heartbeat h;
            h.self = report(other, 1);
            h.self.local.position = theirs;
            hear(other, 1, h);
        }
    }
};

TEST_F(Fence, TakesAMemberOutOfTheSyncSetAndLeavesItsVote) {
    lead();
    order(n3);
    go_on(seconds(3));
    EXPECT_EQ(disk.configuration.fences.at("n3"), "bad disk");
    EXPECT_EQ(disk.configuration.sync, (SyncRule{{id(1), id(2)}, 2}));
    EXPECT_TRUE(disk.configuration.is_voter(id(3)));
    EXPECT_TRUE(has_lease());
    const Status status = node->status(now);
    EXPECT_TRUE(status.members[2].fenced);
    EXPECT_EQ(status.members[2].report.reason.find("fenced by an operator (bad disk)"), 0u) << status.members[2].report.reason;
    EXPECT_TRUE(status.failover_possible) << status.failover_reason;
    const Version before = disk.configuration.version;
    order(n3);
    go_on(seconds(1));
    EXPECT_EQ(disk.configuration.version, before) << "the same once more changes nothing";
    order(n3_no_more);
    go_on(seconds(10));
    EXPECT_TRUE(disk.configuration.fences.empty());
    EXPECT_EQ(disk.configuration.sync.set.size(), 3u);
}

TEST_F(Fence, OfTwoOrdersTheLaterOneCounts) {
    lead();
    order(SetPaused{true}); // until that is in force the next ones wait
    order(n3);
    order(n3_no_more);
    go_on(seconds(2));
    EXPECT_TRUE(disk.configuration.paused);
    EXPECT_TRUE(disk.configuration.fences.empty());
}

TEST_F(Fence, IsRefusedWhereItWouldStopSomething) {
    lead();
    EXPECT_EQ(obstacle(n3), "");
    EXPECT_EQ(obstacle(n3_no_more), "");
    EXPECT_EQ(obstacle(FenceWanted{"n1", ""}), "n1 is the primary: switch over first");
    EXPECT_EQ(obstacle(FenceWanted{"n9", ""}), "no member is called n9");
    order(SettingsWanted{.min_sync_standbys = 2});
    go_on(seconds(1));
    EXPECT_EQ(obstacle(n3), "commits wait for n3, because min_sync_standbys = 2: first run pg_hactl set min_sync_standbys=1");
    pass(seconds(5)); // nobody answers
    EXPECT_EQ(obstacle(n3).find("the primary is fenced: "), 0u) << obstacle(n3);
}

TEST_F(Fence, IsRefusedWhileCommitsHaveNobodyElse) {
    lead();
    order(SettingsWanted{.min_sync_standbys = 1});
    go_on(seconds(1));
    EXPECT_EQ(obstacle(n3), "");
    step(PeerGone{id(2)});
    EXPECT_EQ(obstacle(n3), "another standby is unresponsive, and commits depend on n3: try again when that standby is back");
}

TEST_F(Fence, AFencedMemberIsNoSuccessor) {
    settings.min_sync_standbys = 0;
    lead();
    order(n3);
    go_on(seconds(3));
    EXPECT_EQ(obstacle(Switchover{id(3)}), "n3 is fenced by an operator");
    EXPECT_EQ(node->successor(now), id(2));
    order(FenceWanted{"n2", ""});
    go_on(seconds(3));
    EXPECT_EQ(node->successor(now), NodeId::none);
    EXPECT_FALSE(node->status(now).failover_possible);
}

TEST_F(Fence, OutOfTheSyncSetItNeverStandsAndVotesForWhoLacksItsWal) {
    fence_n3({id(1), id(2)});
    without_primary(3, 2, position(1, 900), seconds(10));
    EXPECT_TRUE(sent<VoteRequest>().empty());
    hear(2, 1, request(true, 2, position(1, 900)));
    ASSERT_EQ(sent<VoteReply>().size(), 1u);
    EXPECT_TRUE(sent<VoteReply>()[0].granted);
    EXPECT_EQ(sent<VoteReply>()[0].position, Position{}) << "it says nothing of its WAL";
}

TEST_F(Fence, WithinTheSyncSetItStandsInForWhoLacksItsWal) {
    fence_n3({id(1), id(2), id(3)});
    without_primary(3, 2, position(1, 900), seconds(10));
    EXPECT_FALSE(sent<VoteRequest>().empty());
    out.clear();
    hear(2, 1, request(true, 2, position(1, 900)));
    ASSERT_EQ(sent<VoteReply>().size(), 1u);
    EXPECT_FALSE(sent<VoteReply>()[0].granted);
}

// n3 may go by an older record than n2: then it does not know that its WAL counts again.
TEST_F(Fence, AVoteWithoutWalCountsForTheMajorityOnly) {
    for (const bool counts : {true, false}) {
        disk.configuration = three_voters();
        disk.term = term(1);
        if (counts)
            disk.configuration.sync.set = {id(1), id(2)};
        out.clear();
        without_primary(2, 3, position(1, 1000), seconds(1));
        ASSERT_FALSE(sent<VoteRequest>().empty());
        hear(3, 1, VoteReply{true, term(2), true, Refusal::none, {}, {}});
        hear(3, 2, VoteReply{false, term(2), true, Refusal::none, {}, {}});
        EXPECT_EQ(role() == Role::promoting, counts);
    }
}

TEST_F(Fence, EndsWhenAnOperatorMakesThatServerThePrimary) {
    fence_n3({id(1), id(2)});
    start(3);
    pass(seconds(20));
    step(ForceFailover{});
    EXPECT_EQ(role(), Role::promoting);
    EXPECT_TRUE(disk.configuration.fences.empty());
}

} // namespace
