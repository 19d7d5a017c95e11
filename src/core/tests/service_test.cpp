// SPDX-License-Identifier: PostgreSQL
//
// No verdict prolongs an outage: last resorts are ranked, and a slow flush of the past does not excuse a hanging disk.
#include "schedule.hpp"

namespace {

// The test writes the reports of the other two members.
class Outage : public Schedule {
protected:
    Probes probes;
    std::map<unsigned, MemberReport> others;

    static Probes found(Defect defect) { return {.findings = {{defect, "has a problem"}}}; }
    void judge(unsigned member, const Probes &theirs) {
        others[member] = report(member, 1);
        others[member].local.replayed = local.position.lsn;
        others[member].fitness = assess({.probes = theirs, .standby = true, .may_lead = true});
    }
    void run(Duration time) {
        for (const Instant end = now + time; now < end; now += milliseconds(50)) {
            local.replayed = local.position.lsn;
            step(Sampled{.local = local, .history = {}, .confirmed = local.replayed, .probes = probes});
            step(Tick{});
            for (auto &[member, said] : others) {
                said.sequence = report(member, 1).sequence;
                hear(member, 1, HeartbeatReply{now, true, disk.configuration.version, said});
            }
        }
    }
    void lose_primary() {
        start(2);
        hear(1, 1, primary_heartbeat(1, 1));
        run(milliseconds(100));
        hear(1, 1, Resign{});
        out.clear();
    }
    // n3 is a witness.
    void lead_two_servers() {
        disk.configuration.members[2].kind = MemberKind::witness;
        disk.configuration.sync.set.pop_back();
        start_and_lead();
        others[3] = report(3, 1);
    }
    void flush_slowly() {
        run(seconds(3));
        probes.flush_time = seconds(3);
        run(milliseconds(200));
        probes.flush_time = {};
    }
    void flush_quickly_for(Duration time) {
        for (const Instant end = now + time; now < end; run(milliseconds(100)))
            local.position = position(1, raw(local.position.lsn) + 100);
    }
    Duration reported_flush_time() {
        out.clear();
        run(milliseconds(500));
        return sent<Heartbeat>().at(0).self.flush_time;
    }
};

TEST_F(Outage, ALastResortThatServesClientsReplacesAPrimaryThatServesNone) {
    for (const Defect defect : {Defect::data_damaged, Defect::disk_full}) {
        probes = {};
        start_and_lead();
        judge(2, found(defect));
        judge(3, found(defect));
        run(seconds(1));
        EXPECT_NE(node->obstacle(Switchover{}, now), "") << "the primary serves more";
        probes = found(Defect::postmaster_hangs);
        run(seconds(9));
        EXPECT_FALSE(sent<Resign>().empty());
    }
}

TEST_F(Outage, TheSuccessorIsTheLastResortThatServesMostClients) {
    disk.configuration.members[1].priority = 200;
    start_and_lead();
    judge(2, found(Defect::disk_full));
    judge(3, found(Defect::data_damaged));
    probes = found(Defect::postmaster_hangs);
    run(seconds(9));
    ASSERT_FALSE(sent<Resign>().empty());
    EXPECT_EQ(sent<Resign>()[0].successor, id(3));
}

TEST_F(Outage, AMemberThatWouldServeNoClientsLeavesTheElectionToALastResort) {
    probes = found(Defect::write_failed);
    judge(3, found(Defect::data_damaged));
    lose_primary();
    run(seconds(9));
    EXPECT_TRUE(sent<VoteRequest>().empty());
    run(seconds(2));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(Outage, ALastResortFetchesTheWalOfAMemberThatCannotBePromoted) {
    probes = found(Defect::data_damaged);
    judge(3, found(Defect::postmaster_hangs));
    others[3].local.position = position(1, 1010);
    lose_primary();
    run(milliseconds(100));
    EXPECT_FALSE(sent<WalRequest>().empty());
}

TEST_F(Outage, AFailoverCanBeForcedIfVerdictsLeaveNoCandidate) {
    probes = found(Defect::disk_hangs);
    judge(3, probes);
    lose_primary();
    run(seconds(5));
    EXPECT_EQ(node->forced_failover(now).obstacle, "");
}

TEST_F(Outage, APrimaryThatFailsLoginsAndCannotBeReplacedDropsADeadStandby) {
    lead_two_servers();
    probes = found(Defect::logins_fail);
    run(seconds(4));
    EXPECT_EQ(disk.configuration.sync, (SyncRule{{id(1)}, 1}));
}

TEST_F(Outage, OneSlowFlushCountsOnceAndTwoCountInFull) {
    start(2);
    flush_slowly();
    EXPECT_EQ(reported_flush_time(), milliseconds(375));
    flush_slowly();
    EXPECT_EQ(reported_flush_time(), seconds(3));
}

TEST_F(Outage, FastFlushesEndTheAllowanceUntilTheNextSlowOne) {
    start(2);
    flush_slowly();
    flush_slowly();
    flush_quickly_for(seconds(6));
    EXPECT_EQ(reported_flush_time(), Duration{0});
    flush_slowly();
    EXPECT_EQ(reported_flush_time(), seconds(3));
}

TEST_F(Outage, ASwitchoverDoesNotWaitForASuccessorWhoseDiskHangs) {
    start_and_lead();
    judge(2, {});
    judge(3, {});
    others[2].flush_time = seconds(3);
    run(seconds(1));
    local.position = position(1, 2000);
    step(Switchover{id(2)});
    run(seconds(4));
    EXPECT_FALSE(has_lease()) << "it may be creating a segment";
    others[2].fitness = assess({.probes = found(Defect::disk_hangs), .standby = true});
    run(milliseconds(100));
    EXPECT_TRUE(has_lease());
}

TEST_F(Outage, AStandbyWhoseDiskHangsGetsNoTimeForSlowFlushes) {
    lead_two_servers();
    judge(2, {});
    others[2].flush_time = seconds(3);
    run(seconds(1));
    local.position = position(1, 2000);
    run(seconds(3));
    EXPECT_EQ(disk.configuration.sync.quorum, 2) << "it may be creating a segment";
    others[2].fitness = assess({.probes = found(Defect::disk_hangs), .standby = true});
    run(milliseconds(200));
    EXPECT_EQ(disk.configuration.sync.quorum, 1);
}

} // namespace
