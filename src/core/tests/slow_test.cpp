// SPDX-License-Identifier: PostgreSQL
//
// Slow links and slow disks: they cost time, but neither elections nor a healthy primary.
#include "schedule.hpp"

#include <deque>

namespace {

class Slow : public Schedule {
protected:
    // n1 is gone.  n2 and n3, so far apart, have to elect n2; would they, within ten minutes?
    bool elects_somebody(Duration round_trip) {
        disk.configuration.lease = settings.lease_duration;
        start(2);
        const Instant begin = now;
        std::deque<std::pair<Instant, VoteRequest>> under_way;
        std::size_t seen = 0;
        while (now < begin + std::chrono::minutes(10) && role() != Role::promoting) {
            const std::vector<VoteRequest> requests = sent<VoteRequest>();
            for (; seen < requests.size(); seen += 2) // to n1 and to n3
                under_way.emplace_back(now + round_trip, requests[seen]);
            if (!under_way.empty() && under_way.front().first <= node->next_deadline()) {
                now = std::max(now, under_way.front().first);
                const VoteRequest asked = under_way.front().second;
                under_way.pop_front();
                hear(3, asked.pre ? raw(asked.term) - 1 : raw(asked.term),
                     VoteReply{asked.pre, asked.term, true, Refusal::none, asked.position, {}});
            } else {
                now = std::max(now, node->next_deadline());
                sample();
                step(Tick{});
                hear(3, 1, HeartbeatReply{now - round_trip, false, disk.configuration.version, report(3, 1)});
            }
        }
        return role() == Role::promoting;
    }
};

// Else the next one stands while the winner saves its first record, and so on for ever.
TEST_F(Slow, WhoeverIsElectedIsGivenTimeToSaveThat) {
    start(2);
    hear(1, 1, Resign{false});
    hear(3, 2, request(false, 2, local.position));
    now += milliseconds(500); // so long that took
    hear(3, 3, request(false, 3, local.position));
    out.clear();
    hear(1, 3, request(true, 4, local.position));
    EXPECT_EQ(sent<VoteReply>().back().refusal, Refusal::promised);
    now += seconds(4);
    hear(1, 3, request(true, 4, local.position));
    EXPECT_TRUE(sent<VoteReply>().back().granted);
}

} // namespace

TEST_F(Slow, VotersOnTwoContinentsElectSomebody) {
    EXPECT_TRUE(elects_somebody(milliseconds(200)));
}

TEST_F(Slow, VotersOnOppositeSidesOfTheEarthElectSomebody) {
    EXPECT_TRUE(elects_somebody(milliseconds(360)));
}

TEST_F(Slow, VotersBehindASatelliteElectSomebody) {
    settings.lease_duration = seconds(10);
    settings.heartbeat_interval = seconds(1);
    EXPECT_TRUE(elects_somebody(milliseconds(700)));
}

// Nobody hears a node that waits for its disk, so it writes when it has just been heard, and once at a time.
TEST_F(Slow, APrimaryThatSavesAgainHasJustBeenHeard) {
    settings.synchronous = disk.configuration.synchronous = false; // nothing else is to be recorded
    disk.configuration.sync = {};
    start_as_primary();
    pass(seconds(1));
    const std::uint64_t before = disk.saves;
    Instant heard = now;
    for (const Instant end = now + std::chrono::minutes(5); now < end;) {
        now = std::max(now, node->next_deadline());
        out.clear();
        sample();
        step(Tick{});
        const std::size_t saves = all<Persist>().size();
        EXPECT_LE(saves, 1u);
        if (saves > 0) {
            EXPECT_TRUE(now > heard && now - heard <= milliseconds(2)) << "a round has left, just before this step";
        }
        if (!sent<Heartbeat>().empty())
            heard = now;
        answer(2, 1);
        answer(3, 1);
    }
    EXPECT_GE(disk.saves, before + 2) << "a copy of the data directory that is five minutes old is told from it";
}
