// SPDX-License-Identifier: PostgreSQL
//
// Damaged WAL in elections (I11, I12), and WAL that a rejoin must not discard (I13).
#include "schedule.hpp"

#include "core/wal_safety.hpp"

namespace {

TimelineEnd until(unsigned timeline, std::uint64_t end) { return {static_cast<Timeline>(timeline), Lsn{end}}; }

// Node 2 has acknowledged WAL up to 1/2000, and can read it up to 1/1000.
class DamagedWal : public Schedule {
protected:
    void start_damaged(Position lost = position(1, 2000)) {
        local.lost = lost;
        local.replayed = local.position.lsn;
        start(2);
        pass(seconds(5));
    }
    VoteReply reply_to(const VoteRequest &asked) {
        out.clear();
        hear(3, 2, asked);
        return sent<VoteReply>().at(0);
    }
};

TEST_F(DamagedWal, NeverStandsAndReportsTheDamageOnce) {
    start_damaged();
    EXPECT_TRUE(sent<VoteRequest>().empty());
    const auto is_damage = [](const Note &note) { return std::string(note.code) == "wal_damaged"; };
    EXPECT_EQ(std::ranges::count_if(all<Note>(), is_damage), 1);
}

TEST_F(DamagedWal, StandsAgainAfterTheRepair) {
    start_damaged();
    local.lost = {};
    pass(seconds(5));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(DamagedWal, VotesForTheMajorityOnlyIfTheCandidateLacksWhatWasLost) {
    start_damaged();
    const VoteReply reply = reply_to(request(false, 2, position(1, 1999)));
    EXPECT_TRUE(reply.granted);
    EXPECT_EQ(reply.position, Position{});
}

TEST_F(DamagedWal, VouchesForACandidateThatHasAllOfIt) {
    start_damaged();
    EXPECT_EQ(reply_to(request(false, 2, position(1, 2000))).position, position(1, 0));
}

TEST_F(DamagedWal, VouchesForACandidateThatLacksOnlyAnIncompleteRecord) {
    start_damaged();
    VoteRequest asked = request(false, 2, position(1, 1900));
    asked.incomplete_to = position(1, 2000);
    EXPECT_EQ(reply_to(asked).position, position(1, 0));
}

TEST_F(DamagedWal, VouchesForNoCandidateOfItsTimelineIfTheWatermarkMayBeLow) {
    start_damaged({static_cast<Timeline>(1), end_of_timeline});
    EXPECT_EQ(reply_to(request(false, 2, position(1, 900000))).position, Position{});
}

TEST_F(DamagedWal, AKnownCommitThatNoVoterHasStopsTheElection) {
    local.evidence.acknowledged = position(1, 2000);
    start_damaged({});
    EXPECT_TRUE(sent<VoteRequest>().empty());
    EXPECT_FALSE(reply_to(request(false, 2, position(1, 1999))).granted);
    EXPECT_TRUE(reply_to(request(false, 2, position(1, 2000))).granted);
}

TEST_F(DamagedWal, AWinnerHasToReplayUpToThePositionThatWonTheVotes) {
    start(2);
    while (sent<VoteRequest>().empty())
        pass(milliseconds(10));
    win(2);
    ASSERT_EQ(all<Promote>().size(), 1U);
    EXPECT_EQ(all<Promote>()[0].replay_to, position(1, 1000));
    EXPECT_FALSE(all<Promote>()[0].consult_archive);
}

// Node 2 has WAL up to 1/1000, and the primary of term 2 has left timeline 1 at 500.
class KeptWal : public Schedule {
protected:
    const History history{until(1, 500), until(2, 0)};

    void vote_then_follow(Position claimed) {
        local.replayed = local.position.lsn;
        start(2);
        pass(seconds(5));
        hear(1, 2, request(false, 2, claimed));
        Heartbeat heartbeat = primary_heartbeat(1, 2);
        heartbeat.history = history;
        for (int i = 0; i < 5; i++) {
            hear(1, 2, heartbeat);
            pass(milliseconds(200));
        }
    }
};

TEST_F(KeptWal, UnacknowledgedWalIsRewound) {
    local.evidence.acknowledged = position(1, 500);
    follow_with(position(1, 1000), 2, history);
    EXPECT_EQ(all<Rejoin>().size(), 1U);
    EXPECT_FALSE(node->obstacle(AcceptRejoin{}, now).empty());
}

TEST_F(KeptWal, WalThatAppearsBeyondTheForkAfterARepairIsRewound) {
    follow_with(position(1, 400), 2, history);
    ASSERT_EQ(all<OpenGate>().size(), 1U);
    local.position = position(1, 1000);
    local.replayed = local.position.lsn;
    Heartbeat heartbeat = primary_heartbeat(1, 2);
    heartbeat.history = history;
    for (int i = 0; i < 10; i++) {
        hear(1, 2, heartbeat);
        pass(milliseconds(200));
    }
    EXPECT_EQ(all<Rejoin>().size(), 1U);
}

TEST_F(KeptWal, AnAcknowledgedCommitIsKeptUntilAnOperatorAcceptsItsLoss) {
    local.evidence.acknowledged = position(1, 501);
    follow_with(position(1, 1000), 2, history);
    EXPECT_TRUE(all<Rejoin>().empty());
    step(Command{AcceptRejoin{}});
    EXPECT_EQ(all<Rejoin>().size(), 1U);
}

TEST_F(KeptWal, APrimaryThatOpensBehindItsClaimIsEvidence) {
    vote_then_follow(position(1, 1000));
    EXPECT_TRUE(all<Rejoin>().empty());
    ASSERT_FALSE(all<StoreEvidence>().empty());
    EXPECT_EQ(all<StoreEvidence>().back().evidence.acknowledged, position(1, 1000));
}

TEST(ReasonToKeep, AForcedFailoverAcceptsTheLossOfEarlierCommits) {
    const History forced{until(1, 500), until(20, 0)};
    const CommitEvidence evidence{position(1, 900)};
    EXPECT_EQ(reason_to_keep(evidence, position(1, 1000), {forced, Timeline{20}}), KeepReason::none);
    EXPECT_EQ(reason_to_keep(evidence, position(1, 1000), {forced}), KeepReason::acknowledged_commits);
}

TEST(ReasonToKeep, ButNotThoseOfAnotherForcedFailover) {
    const CommitEvidence evidence{{}, Timeline{20}};
    const History rival{until(1, 500), until(32, 0)};
    const History successor{until(1, 500), until(20, 700), until(52, 0)};
    EXPECT_EQ(reason_to_keep(evidence, position(20, 1000), {rival, Timeline{32}}), KeepReason::other_forced_failover);
    EXPECT_EQ(reason_to_keep(evidence, position(20, 1000), {successor, Timeline{52}}), KeepReason::none);
}

// The member was forced in term 20 and again in term 52, which replaced the evidence. The second promotion failed.
TEST(ReasonToKeep, AFailedForcedPromotionStillProtectsAnEarlierOne) {
    const CommitEvidence evidence{{}, Timeline{52}};
    const History rival{until(1, 500), until(64, 0)};
    const History successor{until(1, 500), until(20, 700), until(64, 0)};
    EXPECT_EQ(reason_to_keep(evidence, position(20, 1000), {rival, Timeline{64}}), KeepReason::other_forced_failover);
    EXPECT_EQ(reason_to_keep(evidence, position(20, 1000), {successor, Timeline{64}}), KeepReason::none);
}

TEST(EvidenceFollowing, DropsWhatThePrimarysHistoryLacksAndKeepsTheRest) {
    const History history{until(1, 500), until(20, 0)};
    EXPECT_EQ(evidence_following({position(1, 900), Timeline{17}}, {}, history), CommitEvidence{});
    const CommitEvidence own{position(20, 900), Timeline{20}};
    EXPECT_EQ(evidence_following(own, {}, history), own);
}

} // namespace
