// SPDX-License-Identifier: PostgreSQL
//
// A member that votes while it is being rewound or re-cloned.
#include "schedule.hpp"

#include "core/node_rejoin.hpp"

namespace {

// Node 2 has WAL of timeline 1, and is being rewound to node 1, the primary of term 2.
class Rejoining : public Schedule {
protected:
    void start_rejoining() {
        disk.term = term(2);
        local = rejoining_state(static_cast<Timeline>(1), position(2, 0));
        start(2);
        pass(seconds(5));
    }
    VoteReply reply_to_candidate_at(Position candidate) {
        out.clear();
        hear(3, 3, request(false, 3, candidate));
        return sent<VoteReply>().at(0);
    }
};

TEST_F(Rejoining, RenewsTheLeaseButNeitherStreamsNorStands) {
    start_rejoining();
    Heartbeat heartbeat = primary_heartbeat(1, 2);
    heartbeat.history = {{static_cast<Timeline>(1), Lsn{500}}, {static_cast<Timeline>(2), Lsn::none}};
    hear(1, 2, heartbeat);
    pass(seconds(5));
    const HeartbeatReply reply = sent<HeartbeatReply>().at(0);
    EXPECT_TRUE(reply.follows);
    EXPECT_GT(reply.promised, Duration{0});
    EXPECT_EQ(reply.self.fitness, rejoining_fitness());
    EXPECT_TRUE(all<OpenGate>().empty());
    EXPECT_TRUE(all<Rejoin>().empty());
    EXPECT_TRUE(sent<VoteRequest>().empty());
    const auto is_damage = [](const Note &note) { return std::string(note.code) == "wal_damaged"; };
    EXPECT_TRUE(std::ranges::none_of(all<Note>(), is_damage));
}

TEST_F(Rejoining, VouchesForACandidateWithWalOfThePrimarysTimeline) {
    start_rejoining();
    const VoteReply reply = reply_to_candidate_at(position(2, 600));
    EXPECT_TRUE(reply.granted);
    EXPECT_EQ(reply.position, position(2, 0));
}

TEST_F(Rejoining, CountsOnlyTowardTheMajorityOfAnyOtherCandidate) {
    start_rejoining();
    const VoteReply reply = reply_to_candidate_at(position(1, 900000));
    EXPECT_TRUE(reply.granted);
    EXPECT_EQ(reply.position, Position{});
}

TEST_F(Rejoining, DoesNotVouchIfItsOwnWalWasNotElected) {
    disk.by_hand = static_cast<Timeline>(1);
    start_rejoining();
    EXPECT_EQ(reply_to_candidate_at(position(2, 600)).position, Position{});
}

TEST_F(Rejoining, DamagedWalIsNoRejoin) {
    local.lost = position(1, 2000);
    EXPECT_FALSE(is_rejoining(local));
    local.position = {};
    EXPECT_FALSE(is_rejoining(local));
}

} // namespace
