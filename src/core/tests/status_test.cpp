// SPDX-License-Identifier: PostgreSQL
//
// What every member tells people about the others: how far a rejoin is, and who could not follow whom.
#include "schedule.hpp"

namespace {

class StatusForPeople : public Schedule {
protected:
    void SetUp() override {
        Schedule::SetUp();
        settings.parameters = {100, 8, 10, 0, 64};
    }
    const MemberStatus &row(const Status &status, unsigned n) {
        for (const MemberStatus &member : status.members)
            if (member.member.id == id(n))
                return member;
        throw std::logic_error("no such member");
    }
    Heartbeat of_primary(const RecoveryParameters &parameters, std::vector<RejoinSeen> rejoins = {}) {
        Heartbeat heartbeat = primary_heartbeat(1, 1);
        heartbeat.self.parameters = parameters;
        heartbeat.self.rejoins = std::move(rejoins);
        return heartbeat;
    }
    static bool says(const std::string &text, const std::string &part) { return text.find(part) != std::string::npos; }
};

} // namespace

TEST_F(StatusForPeople, ARejoinIsShownByThePrimaryAndByTheOthers) {
    start_as_primary();
    step(Sampled{local, {}, Lsn::none, Timeline::none, {{id(3), false, 45, 512}}});
    EXPECT_EQ("is being rewound: 45 % of 512 MB", row(node->status(now), 3).report.reason);
    out.clear();
    pass(seconds(1));
    const auto heartbeats = sent<Heartbeat>();
    ASSERT_FALSE(heartbeats.empty());
    step(Sampled{local, {}});
    EXPECT_FALSE(says(row(node->status(now), 3).report.reason, "rewound")) << "it is over";
}

TEST_F(StatusForPeople, AStandbyShowsWhatThePrimaryTold) {
    start(2);
    hear(1, 1, of_primary(settings.parameters, {{id(3), true, 7, 100}, {id(2), false, 1, 1}}));
    const Status status = node->status(now);
    EXPECT_EQ("is being cloned anew: 7 % of 100 MB", row(status, 3).report.reason);
    EXPECT_FALSE(says(row(status, 2).report.reason, "rewound")) << "this node is here";
    hear(1, 1, of_primary(settings.parameters, {{id(3), false, 0, 0}}));
    EXPECT_EQ("is being rewound", row(node->status(now), 3).report.reason) << "before it is known how much there is";
    hear(3, 1, HeartbeatReply{now, false, disk.configuration.version, report(3, 1)});
    EXPECT_FALSE(says(row(node->status(now), 3).report.reason, "rewound")) << "a member that speaks for itself";
}

TEST_F(StatusForPeople, WhoCannotSaveItsStateWouldNotVote) {
    start_as_primary();
    const auto say = [this](unsigned n, bool cannot_save) {
        MemberReport of = report(n, 1);
        of.cannot_save = cannot_save;
        hear(n, 1, confirmation(now, disk.configuration.version, of));
    };
    say(2, false);
    say(3, false);
    EXPECT_FALSE(says(node->status(now).failover_reason, "state file"));
    say(3, true);
    EXPECT_TRUE(says(node->status(now).failover_reason, "missing n3 (cannot write its state file)")) << node->status(now).failover_reason;
}

TEST_F(StatusForPeople, AStandbyThatHasStoppedWouldNotVote) {
    start_as_primary();
    for (const unsigned n : {2U, 3U})
        hear(n, 1, confirmation(now, disk.configuration.version, report(n, 1)));
    const auto is_missing = [this] { return says(node->status(now).failover_reason, "missing n3 (not reachable)"); };
    EXPECT_FALSE(is_missing());
    step(PeerGone{id(3)});
    EXPECT_TRUE(is_missing()) << "although its last heartbeat is recent";
    step(LinkUp{id(3)});
    EXPECT_TRUE(is_missing()) << "its report is still that of before the stop";
    hear(3, 1, confirmation(now, disk.configuration.version, report(3, 1)));
    EXPECT_FALSE(is_missing());
}

TEST_F(StatusForPeople, AStandbySaysThatItCannotSaveUntilItCan) {
    start(2);
    step(Sampled{local, {}});
    step(PersistFailed{});
    const auto said = [this] {
        out.clear();
        pass(seconds(1));
        return sent<Heartbeat>().back().self.cannot_save;
    };
    EXPECT_TRUE(said());
    pass(seconds(160));
    EXPECT_FALSE(said()) << "it is tried again";
}

// A primary that has lost another standby needs its answers to keep the lease.
TEST_F(StatusForPeople, AStandbyThatCannotSaveGoesOnAnswering) {
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    Heartbeat heartbeat = primary_heartbeat(1, 1);
    heartbeat.configuration = disk.configuration;
    heartbeat.configuration->version.index += 5;
    heartbeat.config_version = heartbeat.configuration->version;
    const DurableState saved = disk;
    hear(1, 1, heartbeat);
    ASSERT_FALSE(all<Persist>().empty());
    disk = saved;
    step(PersistFailed{});
    out.clear();
    hear(1, 1, heartbeat);
    EXPECT_TRUE(all<Persist>().empty()) << "it would fail again";
    ASSERT_FALSE(sent<HeartbeatReply>().empty());
    EXPECT_TRUE(sent<HeartbeatReply>().back().follows);
    pass(seconds(5));
    hear(1, 1, heartbeat);
    EXPECT_EQ(disk.configuration.version, heartbeat.config_version) << "once it can save";
}

TEST_F(StatusForPeople, HowFarADeadStandbyWasBehindInTimeIsForgotten) {
    start_as_primary();
    pass(milliseconds(300));
    MemberReport late = report(2, 1);
    late.local.replay_lag_ms = 70000;
    hear(2, 1, confirmation(now, disk.configuration.version, late));
    EXPECT_EQ(70000, row(node->status(now), 2).lag_ms);
    EXPECT_EQ(0, row(node->status(now), 1).lag_ms) << "the primary is never behind";
    pass(seconds(10));
    EXPECT_EQ(-1, row(node->status(now), 2).lag_ms);
}

TEST_F(StatusForPeople, WhoCannotFollowWhomIsSaidWhileThereIsTime) {
    start(2);
    hear(1, 1, of_primary(settings.parameters));
    EXPECT_EQ("", node->status(now).alarm) << "equal is enough";
    hear(1, 1, of_primary({100, 8, 10, 0, 128}));
    Status status = node->status(now);
    EXPECT_EQ("cannot follow n1: max_locks_per_transaction is 64 here and 128 there: raise it and restart this server", status.alarm);
    EXPECT_TRUE(status.cannot_follow);
    EXPECT_TRUE(says(row(status, 2).report.reason, status.alarm));
    EXPECT_FALSE(says(row(status, 1).report.reason, "follow n2")) << "more is enough";
    hear(1, 1, of_primary({100, 7, 10, 0, 64}));
    status = node->status(now);
    EXPECT_EQ("", status.alarm);
    EXPECT_TRUE(says(row(status, 1).report.reason,
                     "could not follow n2 as primary: max_worker_processes is 7 here and 8 there"));
}

TEST_F(StatusForPeople, ThePrimaryIsToldBeforeItsStandbyTakesOver) {
    start_as_primary();
    pass(milliseconds(300));
    MemberReport other = report(2, 1);
    other.parameters = {200, 8, 10, 0, 64};
    hear(2, 1, confirmation(now, disk.configuration.version, other));
    const Status status = node->status(now);
    EXPECT_EQ("could not follow n2 as primary: max_connections is 100 here and 200 there: raise it and restart this server", status.alarm);
    EXPECT_FALSE(status.cannot_follow);
}

TEST_F(StatusForPeople, WhoNeverLeadsOrSaysNothingRaisesNoAlarm) {
    disk.configuration.members[2].priority = 0;
    start(2);
    MemberReport other = report(3, 1);
    other.parameters = {999, 999, 999, 999, 999};
    hear(3, 1, HeartbeatReply{now, false, disk.configuration.version, other});
    hear(1, 1, of_primary({}));
    const Status status = node->status(now);
    EXPECT_EQ("", status.alarm);
    EXPECT_FALSE(says(row(status, 1).report.reason, "follow n")) << "a server of an older version does not tell";
}

TEST_F(StatusForPeople, AFencedPrimaryThatNeedsAnotherVoteSaysHowToGoOn) {
    disk.configuration.members.pop_back();
    disk.configuration.sync.set.pop_back();
    start_as_primary();
    MemberReport reader = report(2, 1); // it keeps its vote
    reader.reads_only = true;
    const auto answers = [&] {
        pass(milliseconds(300));
        reader.sequence += 100;
        hear(2, 1, confirmation(now, node->durable().configuration.version, reader));
    };
    for (int i = 0; i < 5; ++i)
        answers();
    EXPECT_GT(node->status(now).lease_until, now);
    EXPECT_FALSE(says(node->status(now).reason, "permanently lost"));
    pass(seconds(5));
    const std::string reason = node->status(now).reason;
    EXPECT_EQ("fenced: no majority of voters answers; if n2 is permanently lost, restart this server, wait for one lease, then "
              "run SELECT ha_failover(accept_data_loss => true) here",
              reason);
    EXPECT_EQ(reason, row(node->status(now), 1).report.reason);
    answers();
    EXPECT_FALSE(says(node->status(now).reason, "permanently lost")) << "it is back";
}
