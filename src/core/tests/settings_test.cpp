// SPDX-License-Identifier: PostgreSQL
//
// Settings of the cluster: what the record says holds, whatever a node's own settings are; a lease may become longer
// or shorter while it runs, and never outlives a promise; what cannot work is refused.
#include "core/lease.hpp"
#include "schedule.hpp"

namespace {

class ClusterSettings : public Schedule {
protected:
    Duration lease_left() const { return all<SetLease>().empty() ? Duration{0} : all<SetLease>().back().until - now; }
    void answer_as_of(Version version) { hear(2, 1, HeartbeatReply{now, true, version, report(2, 1), {}, {}, seconds(2)}); }
    std::string obstacle(const SettingsWanted &wanted) { return node->obstacle(wanted, now); }
    const Configuration &record() const { return node->durable().configuration; }
};

TEST_F(ClusterSettings, ALongerLeaseCountsOnlyWithVotersWhoKnowOfIt) {
    start_and_lead();
    const Version before = record().version;
    step(SettingsWanted{.lease = seconds(10)});
    EXPECT_EQ(record().lease, seconds(10));
    now += milliseconds(50);
    answer_as_of(before); // to a heartbeat from before: it has promised 2 s
    EXPECT_LE(lease_left(), seconds(2));
    answer(2, 1);
    EXPECT_GT(lease_left(), seconds(8));
}

// As a standby it would tell its primary; and the others stream from where the record says.
TEST_F(ClusterSettings, APrimaryRecordsWhereItIsNow) {
    settings.postgres = {"moved", 2};
    start_and_lead();
    EXPECT_EQ(record().find(id(1))->postgres, settings.postgres);
}

TEST_F(ClusterSettings, AShorterLeaseHoldsBeforeAnyVoterHearsOfIt) {
    start_and_lead();
    step(SettingsWanted{.lease = milliseconds(500)});
    const auto lease = std::ranges::find_if(out, [](const Output &o) { return std::holds_alternative<SetLease>(o); });
    const auto told = std::ranges::find_if(out, [](const Output &o) { return std::holds_alternative<Send>(o); });
    ASSERT_NE(lease, out.end());
    EXPECT_LT(lease - out.begin(), told - out.begin());
    EXPECT_LE(std::get<SetLease>(*lease).until, now + milliseconds(450));
    EXPECT_GT(std::get<SetLease>(*lease).until, now) << "commits go on";
}

TEST_F(ClusterSettings, AVoterPromisesWhatTheRecordSaysAndNotItsOwnSetting) {
    disk.configuration.lease = milliseconds(500);
    start(2);
    pass(seconds(3));
    hear(1, 1, primary_heartbeat(1, 1));
    now += milliseconds(400);
    hear(3, 1, request(true, 2, local.position));
    EXPECT_EQ(sent<VoteReply>().back().refusal, Refusal::promised);
    now += milliseconds(101);
    hear(3, 1, request(true, 2, local.position));
    EXPECT_TRUE(sent<VoteReply>().back().granted);
}

TEST_F(ClusterSettings, ARecordThatCannotBeSavedLeavesTheLeaseAsItWas) {
    start_and_lead();
    const DurableState saved = disk;
    step(SettingsWanted{.lease = seconds(10)});
    disk = saved;
    step(PersistFailed{});
    EXPECT_EQ(record().lease, seconds(2));
    answer(2, 1);
    EXPECT_EQ(lease_left(), LeaseTracker::usable(seconds(2)));
}

// That record may be on disk all the same, and after a restart a voter waits for one lease of the record that it finds.
TEST_F(ClusterSettings, AVoterPromisesNoMoreThanARecordThatItCouldNotSave) {
    disk.configuration.lease = seconds(10);
    start(2);
    Heartbeat heartbeat = primary_heartbeat(1, 1);
    heartbeat.configuration = disk.configuration;
    heartbeat.configuration->version.index++;
    heartbeat.configuration->lease = seconds(1);
    hear(1, 1, heartbeat);
    step(PersistFailed{});
    heartbeat.configuration->version.index++;
    heartbeat.configuration->lease = seconds(10);
    hear(1, 1, heartbeat);
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, seconds(1));
    now += seconds(21); // it tries again
    hear(1, 1, heartbeat);
    hear(1, 1, heartbeat);
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, seconds(10));
}

// Seed 3932138.  The lease was shorter for a while, and is long again.  A voter that has missed both is shown the record in between.
class LeaseWasShorter : public ClusterSettings {
protected:
    Heartbeat with_record_between(unsigned from) {
        Heartbeat heartbeat = primary_heartbeat(from, 1);
        heartbeat.primary = id(1);
        heartbeat.configuration = three_voters();
        heartbeat.configuration->version = heartbeat.config_version;
        heartbeat.configuration->lease = milliseconds(500);
        return heartbeat;
    }
    void promise_under_the_newest_record() {
        start(2);
        Heartbeat heartbeat = primary_heartbeat(1, 1);
        heartbeat.config_version = {term(1), 3};
        hear(1, 1, heartbeat);
        ASSERT_EQ(sent<HeartbeatReply>().back().promised, seconds(2));
    }
    bool would_vote_after(Duration time) {
        pass(time);
        hear(3, 1, request(true, 2, local.position));
        return sent<VoteReply>().back().granted;
    }
};

TEST_F(LeaseWasShorter, ALateHeartbeatDoesNotCutThePromise) {
    promise_under_the_newest_record();
    hear(1, 1, with_record_between(1));
    EXPECT_FALSE(would_vote_after(milliseconds(1900)));
}

TEST_F(LeaseWasShorter, NorDoesAnotherStandbyAndARestart) {
    promise_under_the_newest_record();
    hear(3, 1, with_record_between(3));
    start(2);
    hear(3, 1, with_record_between(3));
    EXPECT_FALSE(would_vote_after(milliseconds(1900)));
}

// The answer may arrive when the lease is long again, and the voter has stored the short one meanwhile.
TEST_F(LeaseWasShorter, WhoHasNotStoredItYetPromisesNoMoreThanItSays) {
    start(2);
    step(PersistFailed{});
    hear(1, 1, with_record_between(1));
    ASSERT_EQ(record().lease, seconds(2)) << "it rests from saving";
    EXPECT_EQ(sent<HeartbeatReply>().back().promised, milliseconds(500));
}

TEST_F(LeaseWasShorter, TheRecordIsTakenOnceThePromiseIsOver) {
    promise_under_the_newest_record();
    pass(seconds(2));
    hear(3, 1, with_record_between(3));
    EXPECT_EQ(record().lease, milliseconds(500));
}

TEST_F(ClusterSettings, AWinnerKeepsWhatTheRecordSays) {
    settings.lease_duration = seconds(30);
    settings.min_sync_standbys = 2;
    disk.configuration.min_sync_standbys = 1;
    disk.configuration.heartbeat_interval = milliseconds(50);
    follow_with(position(1, 1000), 1, {{static_cast<Timeline>(1), Lsn::none}});
    hear(1, 1, Resign{false});
    pass(milliseconds(8));
    win(2);
    ASSERT_EQ(role(), Role::promoting);
    EXPECT_EQ(record().lease, seconds(2));
    EXPECT_EQ(record().min_sync_standbys, 1);
    EXPECT_EQ(record().heartbeat_interval, milliseconds(50));
    bool told = false;
    for (const Note &note : all<Note>())
        told |= note.reason == "the cluster keeps min_sync_standbys = 1, regardless of this server's configuration: see ha_settings";
    EXPECT_TRUE(told);
}

// V: voting server, L: learner, R: read replica, W: voting witness, w: witness without a vote.
TEST_F(ClusterSettings, ThreeServersRequireAStandbyByDefault) {
    const std::map<std::string, unsigned> minimums = {
        {"V", 0}, {"VL", 0}, {"VLL", 1}, {"VLR", 0}, {"VVV", 1}, {"VVW", 0}, {"VVWR", 0}, {"VVWL", 0}, {"VVVw", 1}, {"VVVVW", 1}, {"VVVVV", 1}};
    for (const auto &[members, minimum] : minimums) {
        disk.configuration.members.clear();
        for (const char kind : members) {
            const auto n = static_cast<unsigned>(disk.configuration.members.size() + 1);
            const MemberKind has = kind == 'W' || kind == 'w' ? MemberKind::witness : MemberKind::data;
            const std::uint16_t priority = kind == 'R' ? 0 : 100;
            disk.configuration.members.push_back({id(n), "n" + std::to_string(n), has, kind == 'V' || kind == 'W', {"h", 1}, {"h", 2}, priority});
        }
        disk.configuration.sync = {{id(1)}, 1};
        start(1);
        EXPECT_EQ(node->status(now).min_sync_standbys, minimum) << members;
    }
}

TEST_F(ClusterSettings, AMinimumThatWasSetStaysUntilItIsTakenBack) {
    disk.configuration.min_sync_standbys = 0;
    start_and_lead();
    EXPECT_EQ(node->status(now).min_sync_standbys, 0u);
    EXPECT_EQ(obstacle({.min_sync_standbys = by_members}), "");
    EXPECT_FALSE(with(record(), SettingsWanted{.min_sync_standbys = by_members}).min_sync_standbys);
    settings.min_sync_standbys = 0;
    node->reconfigure(settings);
    EXPECT_EQ(obstacle({.min_sync_standbys = by_members}), "the configuration of n1 sets pg_ha.min_sync_standbys: remove that line, and reload");
}

TEST_F(ClusterSettings, WhatCannotWorkIsRefused) {
    start_and_lead();
    EXPECT_EQ(obstacle({.lease = seconds(5)}), "");
    EXPECT_EQ(obstacle({.lease = milliseconds(299)}), "lease_duration can be 300 ms to 60000 ms");
    EXPECT_EQ(obstacle({.heartbeat_interval = milliseconds(700)}),
              "three heartbeats of 700 ms do not fit into a lease of 2000 ms, so a single lost heartbeat would end the lease");
    EXPECT_EQ(obstacle({.lease = milliseconds(300), .heartbeat_interval = milliseconds(100)}), "");
    EXPECT_EQ(obstacle({.min_sync_standbys = 2}), "");
    EXPECT_EQ(obstacle({.min_sync_standbys = 3}), "commits would wait forever: the cluster has 2 standbys, not 3");
    EXPECT_EQ(obstacle({.synchronous = false, .min_sync_standbys = 1}), "min_sync_standbys = 1 needs synchronous commits");
}

TEST_F(ClusterSettings, ALeaseIsNoShorterThanTheDistanceAllows) {
    start_and_lead();
    for (int i = 0; i < 20; ++i) {
        const Instant asked = now;
        now += milliseconds(100);
        for (unsigned n = 2; n <= 3; ++n)
            hear(n, 1, confirmation(asked, record().version, report(n, 1)));
    }
    EXPECT_EQ(obstacle({.lease = milliseconds(300)}), "a majority of the voters needs 100 ms to answer: the lease would expire repeatedly");
    EXPECT_EQ(obstacle({.lease = milliseconds(400)}), "");
}

// As it has been since release 1.0, so that nobody stands before two places that say different things.
TEST_F(ClusterSettings, AChangeOfTheOwnSettingsOfAPrimaryHoldsForTheCluster) {
    disk.configuration.min_sync_standbys = 1;
    start_and_lead();
    settings.min_sync_standbys = 2;
    settings.synchronous = false;
    node->reconfigure(settings);
    pass(settings.heartbeat_interval);
    answer(2, 1);
    answer(3, 1);
    EXPECT_EQ(record().min_sync_standbys, 2);
    EXPECT_FALSE(record().synchronous);
}

} // namespace
