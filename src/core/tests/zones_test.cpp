// SPDX-License-Identifier: PostgreSQL
//
// Commits that reach two zones: which members PostgreSQL counts, and when a zone is no longer waited for.
#include "schedule.hpp"

namespace {

// n1, the primary, and n2 are in zone a, n3 is in zone b.
class Zones : public Schedule {
protected:
    const SyncRule through_b{{id(1), id(3)}, 2};

    MemberReport in_zone(unsigned n, const char *zone) {
        MemberReport r = report(n, 1);
        r.zone = zone;
        return r;
    }
    void reply(unsigned from, const char *zone) {
        hear(from, 1, confirmation(now, node->durable().configuration.version, in_zone(from, zone)));
    }
    void start_in(const char *zone) {
        settings.zone = zone;
        start_as_primary();
        now += milliseconds(1);
        step(Tick{});
    }
    SyncRule newest_rule() const { return all<ApplySync>().empty() ? SyncRule{} : all<ApplySync>().back().rule; }
    void go_on(Duration time, const std::vector<std::pair<unsigned, const char *>> &living) {
        for (const Instant until = now + time; now < until;) {
            pass(milliseconds(100));
            step(Sampled{local, {}, local.position.lsn}); // nobody waits
            for (const auto &[n, zone] : living)
                reply(n, zone);
            for (; answered_ < all<ApplySync>().size(); ++answered_)
                step(SyncInEffect{all<ApplySync>()[answered_].rule});
        }
    }

private:
    std::size_t answered_ = 0;
};

} // namespace

// Against every group: all w that have a commit, the primary among them, include somebody elsewhere.
TEST(AcrossZones, EveryGroupThatAcknowledgesReachesAnotherZone) {
    for (unsigned members = 2; members <= 5; ++members)
        for (unsigned far = 0; far < 1u << members; far += 2) // n1 is the primary
            for (unsigned gone = 0; gone < 1u << members; gone += 2)
                for (std::uint16_t w = 2; w <= members; ++w) {
                    SyncRule record{{}, w};
                    std::set<NodeId> elsewhere, away;
                    for (unsigned n = 0; n < members; ++n) {
                        record.set.push_back(id(n + 1));
                        if (far >> n & 1)
                            elsewhere.insert(id(n + 1));
                        if (gone >> n & 1)
                            away.insert(id(n + 1));
                    }
                    const SyncRule rule = across_zones(record, id(1), elsewhere, away);
                    EXPECT_TRUE(rules_meet(rule, record)) << "no election misses a commit";
                    EXPECT_GE(rule.set.size(), w) << "and it can be met";
                    if ((far & ~gone) != 0) {
                        EXPECT_TRUE(reaches(rule, elsewhere)) << members << " " << far << " " << gone << " " << w;
                    } else {
                        EXPECT_EQ(rule, record);
                    }
                }
}

TEST_F(Zones, ACommitWaitsForTheOtherZoneAndTheRecordStays) {
    start_in("a");
    reply(2, "a");
    reply(3, "b");
    EXPECT_EQ(newest_rule(), through_b);
    EXPECT_EQ(node->durable().configuration.sync, (SyncRule{{id(1), id(2), id(3)}, 2}));
    go_on(seconds(1), {{2, "a"}, {3, "b"}});
    EXPECT_TRUE(has_lease());
    EXPECT_TRUE(node->status(now).two_zones);
}

TEST_F(Zones, WithoutAZoneNothingChanges) {
    start_in("");
    out.clear();
    reply(2, "a");
    reply(3, "b");
    go_on(seconds(1), {{2, "a"}, {3, "b"}});
    EXPECT_TRUE(all<ApplySync>().empty());
    EXPECT_FALSE(node->status(now).two_zones);
}

TEST_F(Zones, AZoneThatIsGoneIsWaitedForAsLongAsALostStandby) {
    start_in("a");
    go_on(seconds(1), {{2, "a"}, {3, "b"}});
    ASSERT_EQ(newest_rule(), through_b);
    go_on(seconds(1), {{2, "a"}});
    EXPECT_EQ(newest_rule(), through_b) << "it may only be slow";
    go_on(seconds(1) + milliseconds(200), {{2, "a"}});
    EXPECT_TRUE(contains(newest_rule().set, id(2)));
    EXPECT_FALSE(node->status(now).two_zones);
    go_on(seconds(10), {{2, "a"}, {3, "b"}});
    EXPECT_EQ(newest_rule(), through_b) << "it is back";
}

TEST_F(Zones, WhereTheKernelSaysThatNobodyIsThereCommitsGoOnAtOnce) {
    start_in("a");
    go_on(seconds(1), {{2, "a"}, {3, "b"}});
    step(PeerGone{id(3)});
    EXPECT_EQ(newest_rule(), (SyncRule{{id(1), id(2), id(3)}, 2}));
}

// Found by thinking of a worker that dies alone: its PostgreSQL keeps the rule, and commits go on by it.
TEST_F(Zones, AWorkerThatStartsLoosensNothingBeforeItKnowsWhoIsWhere) {
    settings.zone = "a";
    disk.voted_for = id(1);
    local.in_recovery = false;
    start(1);
    reply(2, "a");
    EXPECT_TRUE(all<ApplySync>().empty());
    reply(3, "b");
    EXPECT_EQ(newest_rule(), through_b);
}

// What n3 has said meanwhile is still to be read.
TEST_F(Zones, AWorkerThatStoodStillBlamesNoZoneForTheSilence) {
    start_in("a");
    go_on(seconds(3), {{2, "a"}, {3, "b"}});
    now += seconds(3);
    reply(2, "a");
    EXPECT_EQ(newest_rule(), through_b);
}

// On a standby, where nothing but the silence tells that n3 is gone.  Its last report says that it streams.
TEST_F(Zones, AWorkerThatStoodStillDoesNotCountOnAZoneThatWasGone) {
    settings.zone = "a";
    start(2);
    const auto hear_primary = [&] {
        Heartbeat heartbeat = primary_heartbeat(1, 1);
        heartbeat.self.zone = "a";
        heartbeat.self.local.in_recovery = false;
        hear(1, 1, heartbeat);
    };
    Heartbeat last_of_n3;
    last_of_n3.self = in_zone(3, "b");
    hear(3, 1, last_of_n3);
    for (int i = 0; i < 25; i++) {
        hear_primary();
        pass(milliseconds(100));
    }
    const SyncRule all_three{{id(1), id(2), id(3)}, 2};
    ASSERT_EQ(newest_rule(), all_three);
    now += seconds(3);
    hear_primary();
    EXPECT_EQ(newest_rule(), all_three);
}

// Seed 4318727.  The stream of n3 has ended with the crash, and its link is not up again yet.
TEST_F(Zones, AWorkerThatStartsWaitsForAZoneOfWhichOnlyOthersTell) {
    start_in("a");
    MemberReport far = in_zone(3, "b");
    far.local.streaming = false;
    const auto told_by_n2 = [&] {
        far.sequence = report(3, 1).sequence;
        hear(2, 1, confirmation(now, node->durable().configuration.version, in_zone(2, "a"), {far}));
    };
    told_by_n2();
    EXPECT_EQ(newest_rule(), through_b);
    for (int i = 0; i < 21; i++) {
        go_on(milliseconds(100), {});
        told_by_n2();
    }
    EXPECT_TRUE(contains(newest_rule().set, id(2))) << "no longer than for a lost standby";
}

// Seed 3603368.  Nobody streams while there is no primary, and n2 may be elected next.
TEST_F(Zones, AStandbyThatStartsDuringAnElectionCountsOnTheOtherZone) {
    settings.zone = "a";
    start(2);
    sample();
    for (const auto &[n, zone] : {std::pair{1u, "a"}, {3u, "b"}}) {
        Heartbeat heartbeat;
        heartbeat.self = in_zone(n, zone);
        heartbeat.self.local.streaming = false;
        hear(n, 1, heartbeat);
    }
    EXPECT_EQ(newest_rule(), (SyncRule{{id(2), id(3)}, 2}));
}

// n2 is elected, and has had the rule that it needs since it was a standby.
TEST_F(Zones, AStandbyHasTheRuleThatItNeedsAsPrimary) {
    settings.zone = "a";
    start(2);
    Heartbeat heartbeat = primary_heartbeat(1, 1);
    heartbeat.self.zone = "a";
    heartbeat.self.local.in_recovery = false;
    hear(1, 1, heartbeat);
    heartbeat.self = in_zone(3, "b");
    heartbeat.primary = id(1);
    hear(3, 1, heartbeat);
    EXPECT_EQ(newest_rule(), (SyncRule{{id(2), id(3)}, 2}));
}
