// SPDX-License-Identifier: PostgreSQL
//
// How long a silent primary is waited for, where the cluster learns that itself: what the primary asks for, what voters
// promise, and what their answers count for.
#include "core/lease.hpp"
#include "schedule.hpp"

namespace {

class Silence : public Schedule {
protected:
    void SetUp() override {
        Schedule::SetUp();
        disk.configuration.lease_learned = true;
    }
    void lead_for(Duration time) {
        for (const Instant until = now + time; now < until; pass(milliseconds(100)))
            answer(2, 1);
    }
    Duration asked() {
        out.clear();
        lead_for(milliseconds(300));
        return sent<Heartbeat>().back().promise;
    }
    Duration lease_left() const { return all<SetLease>().back().until - now; }
};

TEST_F(Silence, AfterAMinuteOfAnswersThePrimaryAsksForLess) {
    start_and_lead();
    lead_for(seconds(50));
    EXPECT_EQ(asked(), Duration{0}) << "the whole lease";
    lead_for(seconds(10));
    EXPECT_GE(asked(), milliseconds(600));
    EXPECT_LE(asked(), milliseconds(1000));
}

TEST_F(Silence, WhoSpeaksAgainWasNotDead) {
    start_and_lead();
    lead_for(seconds(61));
    const Duration before = asked();
    pass(seconds(5)); // the whole lease would not have covered that
    EXPECT_EQ(asked(), before);
    pass(milliseconds(1100));
    EXPECT_EQ(asked(), seconds(2));
}

// Others may have heard of its new run first.
TEST_F(Silence, WhoHasRestartedWasNotSilent) {
    start_and_lead();
    lead_for(seconds(61));
    const Duration before = asked();
    MemberReport restarted = report(2, 1);
    restarted.incarnation = Incarnation{2};
    restarted.instance = Instance{5};
    HeartbeatReply news = confirmation(now, node->durable().configuration.version, report(3, 1));
    news.table = {restarted};
    hear(3, 1, news);
    const auto without_it = [&](Duration time) {
        for (const Instant until = now + time; now < until; pass(milliseconds(100)))
            answer(3, 1);
    };
    without_it(milliseconds(1100));
    restarted.sequence += 100;
    step(Received{{cluster, id(2), disk.self, Incarnation{2}, term(1),
                   confirmation(now, node->durable().configuration.version, restarted), Instance{5}}});
    out.clear();
    without_it(milliseconds(300));
    EXPECT_EQ(sent<Heartbeat>().back().promise, before);
}

TEST_F(Silence, AnswersFromFarAwayComeInTime) {
    const Duration rtt = milliseconds(400), interval = milliseconds(200);
    EXPECT_GT(LeaseTracker::usable(Silences().tell(seconds(2), interval, rtt)), interval + rtt);
}

// A primary speaks to 19 other voters in three rounds.  Who has lost one heartbeat must not think it gone.
TEST_F(Silence, WhereVotersAreManyEachIsSpokenToLessOften) {
    constexpr unsigned members = 20;
    for (unsigned n = 4; n <= members; ++n)
        disk.configuration.members.push_back({id(n), "n" + std::to_string(n), MemberKind::data, true, {"h", 1}, {"h", 2}, 100});
    start_as_primary();
    for (const Instant until = now + seconds(62); now < until; pass(milliseconds(100)))
        for (unsigned n = 2; n <= members; ++n)
            answer(n, 1);
    const Duration apart = 3 * settings.heartbeat_interval;
    EXPECT_GE(sent<Heartbeat>().back().promise, std::min(3 * apart, disk.configuration.lease - milliseconds(100)));
}

TEST_F(Silence, IsRememberedForAWeek) {
    Silences silences;
    silences.add(milliseconds(500), seconds(2), now);
    const auto after = [&](int days) {
        for (const Instant until = now + days * std::chrono::hours(24); now < until; now += std::chrono::minutes(10))
            silences.add(milliseconds(200), seconds(2), now);
        return silences.tell(seconds(2), milliseconds(200));
    };
    EXPECT_EQ(after(7), milliseconds(1000));
    EXPECT_EQ(after(1), milliseconds(600));
}

// It hears nobody meanwhile, and a busy disk may take longer than it ever did.
TEST_F(Silence, BeforeItsRegularSaveThePrimaryAsksForTheWholeLease) {
    start_and_lead();
    lead_for(seconds(61));
    const std::uint64_t saves = disk.saves;
    Duration last{0};
    while (disk.saves == saves) {
        out.clear();
        lead_for(milliseconds(100));
        if (!sent<Heartbeat>().empty())
            last = sent<Heartbeat>().front().promise;
    }
    EXPECT_EQ(last, Duration{0}) << "the whole lease";
    EXPECT_GT(asked(), Duration{0});
}

// Simulator seed 1772222.  That step asks for the whole lease, which is a longer one again once the step is taken back.
TEST_F(Silence, AShorterLeaseThatCannotBeSavedMakesNoPromiseLonger) {
    const Instant regular_save = now + seconds(150);
    start_and_lead();
    now = regular_save - milliseconds(700);
    step(Tick{});
    lead_for(milliseconds(600));
    const Duration promised = sent<Heartbeat>().back().promise;
    now = regular_save;
    step(SettingsWanted{.lease = seconds(1)});
    ASSERT_EQ(sent<Heartbeat>().back().promise, Duration{0}) << "the whole lease";
    step(PersistFailed{});
    EXPECT_GT(lease_left(), Duration{0});
    EXPECT_LT(lease_left(), promised);
}

TEST_F(Silence, AStandbyLearnsFromItsPrimary) {
    start(2);
    for (int i = 0; i < 700; ++i) {
        hear(1, 1, primary_heartbeat(1, 1));
        pass(milliseconds(i == 600 ? 1100 : 100));
    }
    hear(1, 1, Resign{false});
    pass(milliseconds(8));
    win(2);
    open(2);
    for (int i = 0; i < 620; ++i) {
        answer(3, 2);
        pass(milliseconds(100));
    }
    EXPECT_EQ(sent<Heartbeat>().back().promise, seconds(2));
}

TEST_F(Silence, WhoHasJustStartedKnowsWhatItsPrimaryHasLearned) {
    Silences silences;
    silences.told(milliseconds(1200), seconds(2), now);
    EXPECT_EQ(silences.tell(seconds(2), milliseconds(200)), milliseconds(1200));
}

// An operator has made the lease shorter.
TEST_F(Silence, APromiseIsNeverLongerThanTheLeaseOfNow) {
    disk.configuration.lease = seconds(60);
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, seconds(60));
    Heartbeat heartbeat = primary_heartbeat(1, 1);
    heartbeat.configuration = disk.configuration;
    heartbeat.configuration->version.index++;
    heartbeat.configuration->lease = seconds(2);
    hear(1, 1, heartbeat);
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, seconds(2));
}

TEST_F(Silence, CommitsThatAFailoverCouldLoseKeepTheWholeLease) {
    settings.synchronous = disk.configuration.synchronous = false;
    disk.configuration.sync = {};
    start_and_lead();
    lead_for(seconds(61));
    EXPECT_EQ(asked(), Duration{0});
}

TEST_F(Silence, AVoterWaitsForAsLongAsItWasAsked) {
    start(2);
    pass(seconds(3));
    Heartbeat heartbeat = primary_heartbeat(1, 1);
    heartbeat.promise = milliseconds(600);
    hear(1, 1, heartbeat);
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, milliseconds(600));
    now += milliseconds(590);
    hear(3, 1, request(true, 2, local.position));
    EXPECT_EQ(sent<VoteReply>().back().refusal, Refusal::promised);
    now += milliseconds(20);
    hear(3, 1, request(true, 2, local.position));
    EXPECT_TRUE(sent<VoteReply>().back().granted);
}

// Messages may overtake each other: the answer to the longer one has left.
TEST_F(Silence, AnEarlierPromiseIsNotCutShort) {
    start(2);
    pass(seconds(3));
    Heartbeat heartbeat = primary_heartbeat(1, 1);
    hear(1, 1, heartbeat);
    heartbeat.promise = milliseconds(600);
    hear(1, 1, heartbeat);
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, seconds(2));
}

TEST_F(Silence, AnAnswerCountsForWhatWasPromised) {
    start_as_primary();
    now += milliseconds(1);
    step(Tick{});
    HeartbeatReply reply = confirmation(now, node->durable().configuration.version, report(2, 1));
    reply.promised = milliseconds(500);
    hear(2, 1, reply);
    EXPECT_GT(lease_left(), Duration{0});
    EXPECT_LE(lease_left(), milliseconds(500));
}

} // namespace
