// SPDX-License-Identifier: PostgreSQL
//
// A standby does not let an election cut off the last WAL of a primary that stops cleanly.
#include "schedule.hpp"

namespace {

class StoppingPrimary : public Schedule {
protected:
    void primary_stops(Lsn wal_end) {
        follow_with(position(1, 1000), 1, {{Timeline{1}, Lsn::none}});
        local.streaming = true;
        sample();
        hear(1, 1, Resign{true, NodeId::none, wal_end});
        out.clear();
    }
    bool is_candidate_after(Duration time) {
        pass(time);
        return !sent<VoteRequest>().empty();
    }
    bool grants_pre_vote(Position candidate) {
        VoteRequest asked = request(true, 2, candidate);
        asked.resigned = {term(1), Incarnation{1}};
        hear(3, 1, asked);
        return sent<VoteReply>().back().granted;
    }
};

} // namespace

TEST_F(StoppingPrimary, ReportsWhereItsWalEnds) {
    start_and_lead();
    step(ShuttingDown{.clean = true, .wal_end = Lsn{5000}});
    ASSERT_EQ(sent<Resign>().size(), 2U);
    EXPECT_EQ(sent<Resign>()[0].wal_end, Lsn{5000});
}

TEST_F(StoppingPrimary, IsAwaitedUntilItsStreamEnds) {
    primary_stops(Lsn{5000});
    EXPECT_FALSE(is_candidate_after(seconds(25)));
    local.position = position(1, 2000);
    EXPECT_FALSE(is_candidate_after(seconds(25))) << "progress restarts the timeout";
    local.position = position(1, 5100);
    step(StreamEnded{true});
    EXPECT_TRUE(is_candidate_after(milliseconds(200)));
}

// The negative control, and a primary of release 1.2.
TEST_F(StoppingPrimary, ThatReportsNoEndIsAwaitedForTwoSeconds) {
    primary_stops(Lsn::none);
    EXPECT_TRUE(is_candidate_after(seconds(3)));
}

TEST_F(StoppingPrimary, ThatHasSentAllIsAwaitedForTwoSeconds) {
    primary_stops(Lsn{1000});
    EXPECT_TRUE(is_candidate_after(seconds(3)));
}

TEST_F(StoppingPrimary, ThatSendsNothingIsGivenUp) {
    primary_stops(Lsn{5000});
    EXPECT_TRUE(is_candidate_after(seconds(32)));
}

TEST_F(StoppingPrimary, WhoseStreamBreaksIsGivenUpSoon) {
    primary_stops(Lsn{5000});
    pass(seconds(5));
    local.streaming = false;
    EXPECT_TRUE(is_candidate_after(seconds(3)));
}

TEST_F(StoppingPrimary, OnlyACandidateWithAllOfItsWalGetsAVoteMeanwhile) {
    primary_stops(Lsn{5000});
    pass(seconds(5));
    EXPECT_FALSE(grants_pre_vote(position(1, 4000)));
    EXPECT_TRUE(grants_pre_vote(position(1, 5000)));
}
