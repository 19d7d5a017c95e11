// SPDX-License-Identifier: PostgreSQL
//
// No verdict prolongs an outage: a primary that serves no clients resigns for a better member, and a slow flush of the
// past does not excuse a hanging disk.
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
                hear(member, 1, confirmation(now, disk.configuration.version, said));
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
    void lead_fit_standbys() {
        probes = {};
        start_and_lead();
        judge(2, {});
        judge(3, {});
        run(seconds(1));
    }
    void break_streams() {
        for (auto &[member, said] : others)
            said.local.streaming = false;
    }
    void fail_probes_of_primary() {
        for (auto &[member, said] : others)
            said.connections = {{id(1), false}};
    }
    void become_asynchronous() {
        settings.synchronous = disk.configuration.synchronous = false;
        disk.configuration.sync = {};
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
    for (const Defect defect : {Defect::missing_locale, Defect::disk_full}) {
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

TEST_F(Outage, TheSuccessorIsTheLastResortWithIntactData) {
    disk.configuration.members[1].priority = 200;
    start_and_lead();
    judge(2, found(Defect::data_damaged));
    judge(3, found(Defect::disk_full));
    probes = found(Defect::postmaster_hangs);
    run(seconds(9));
    ASSERT_FALSE(sent<Resign>().empty());
    EXPECT_EQ(sent<Resign>()[0].successor, id(3));
}

TEST_F(Outage, AmongEqualPrioritiesTheSuccessorIsOneThatCanArchive) {
    for (const unsigned defective : {2U, 3U}) {
        lead_fit_standbys();
        judge(defective, found(Defect::cannot_archive));
        probes = found(Defect::postmaster_hangs);
        run(seconds(9));
        ASSERT_FALSE(sent<Resign>().empty());
        EXPECT_EQ(sent<Resign>().back().successor, id(5 - defective));
    }
}

TEST_F(Outage, AMemberWithAMinorDefectWaitsForTwoBallotsOfAMemberWithout) {
    probes = found(Defect::cannot_archive);
    judge(3, {});
    lose_primary();
    run(milliseconds(2400));
    EXPECT_TRUE(sent<VoteRequest>().empty());
    run(milliseconds(300));
    EXPECT_FALSE(sent<VoteRequest>().empty()) << "it is better than no primary";
}

TEST_F(Outage, ADefectThatBothStandbysHaveDelaysNoElection) {
    probes = found(Defect::cannot_archive);
    judge(3, probes);
    lose_primary();
    run(milliseconds(100));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(Outage, AHangingDiskYieldsOnlyToAStandbyThatHasFlushed) {
    lead_fit_standbys();
    judge(2, {.flush_unproven = true});
    judge(3, {.flush_unproven = true});
    probes = found(Defect::disk_hangs);
    run(seconds(20));
    EXPECT_TRUE(has_lease());
    judge(3, {});
    run(milliseconds(4500));
    EXPECT_EQ(role(), Role::deposed);
}

TEST_F(Outage, AMemberThatWouldServeNoClientsLeavesTheElectionToALastResort) {
    probes = found(Defect::write_failed);
    judge(3, found(Defect::missing_locale));
    lose_primary();
    run(seconds(9));
    EXPECT_TRUE(sent<VoteRequest>().empty());
    run(seconds(2));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(Outage, ALastResortFetchesTheWalOfAMemberThatCannotBePromoted) {
    probes = found(Defect::missing_locale);
    judge(3, found(Defect::postmaster_hangs));
    others[3].local.position = position(1, 1010);
    lose_primary();
    run(milliseconds(100));
    EXPECT_FALSE(sent<WalRequest>().empty());
}

// The WAL ends inside a record, or a query holds the standbys' replay back.
TEST_F(Outage, APrimaryResignsIfNoStandbyReplaysItsLastWal) {
    for (const Defect defect : {Defect::disk_hangs, Defect::postmaster_hangs}) {
        lead_fit_standbys();
        others[2].local.replayed = others[3].local.replayed = Lsn{900};
        probes = found(defect);
        run(milliseconds(2900));
        EXPECT_TRUE(has_lease());
        run(milliseconds(1300));
        EXPECT_EQ(role(), Role::deposed);
        EXPECT_FALSE(sent<Resign>().empty());
        EXPECT_TRUE(all<Persist>().empty()) << "that needs no disk";
    }
}

TEST_F(Outage, APrimaryThatNoStandbyReachesKeepsItsSyncSetAndResigns) {
    lead_fit_standbys();
    break_streams();
    run(seconds(4));
    fail_probes_of_primary();
    run(seconds(5));
    EXPECT_EQ(disk.configuration.sync, three_voters().sync);
    EXPECT_EQ(role(), Role::deposed);
    EXPECT_TRUE(all<Demote>().empty()) << "after a restart it would seem fit";
    run(seconds(6));
    EXPECT_EQ(all<Demote>().size(), 1U) << "no member has been elected";
}

TEST_F(Outage, APrimaryWhoseProbesPassDropsStandbysThatDoNotStream) {
    settings.min_sync_standbys = 0;
    lead_fit_standbys();
    break_streams();
    run(milliseconds(5200));
    EXPECT_EQ(disk.configuration.sync.quorum, 1);
}

TEST_F(Outage, TwoServersThatCannotReachEachOtherKeepTheirRoles) {
    lead_two_servers();
    judge(2, found(Defect::unreachable));
    break_streams();
    fail_probes_of_primary();
    run(seconds(20));
    EXPECT_EQ(role(), Role::primary);
    EXPECT_EQ(disk.configuration.sync.quorum, 1);
}

TEST_F(Outage, AResignedPrimaryRelaysAndVotesByItsAcknowledgedWal) {
    disk.configuration.sync = {{id(1)}, 1};
    start_and_lead();
    judge(2, {});
    judge(3, {});
    break_streams();
    local.position = position(1, 2000);
    probes = found(Defect::postmaster_hangs);
    run(seconds(5));
    local.position = position(1, 3000); // an open transaction continues
    run(seconds(1));
    ASSERT_FALSE(sent<Resign>().empty());
    EXPECT_EQ(sent<Resign>().back().wal_end, Lsn{2000});
    hear(2, 1, WalRequest{position(1, 1000)});
    EXPECT_EQ(all<SendWal>().at(0).end, Lsn{2000});
    hear(2, 1, request(false, 2, position(1, 1999)));
    hear(2, 1, request(false, 2, position(1, 2000)));
    EXPECT_FALSE(sent<VoteReply>().at(0).granted);
    EXPECT_TRUE(sent<VoteReply>().at(1).granted);
}

TEST_F(Outage, OnlyARelayThatAdvancesDelaysTheRestartOfAResignedPrimary) {
    for (const unsigned bytes_per_request : {0, 10}) {
        lead_fit_standbys();
        break_streams();
        probes = found(Defect::postmaster_hangs);
        run(seconds(4));
        hear(3, 1, WalRequest{position(1, 900)}); // a standby with a faster link
        for (unsigned i = 0; i < 10; i++) {
            hear(2, 1, WalRequest{position(1, 100 + i * bytes_per_request)});
            run(seconds(1));
        }
        EXPECT_EQ(all<Demote>().empty(), bytes_per_request > 0);
    }
}

TEST_F(Outage, AnAsynchronousStandbyFetchesTheWalOfAResignedPrimaryFirst) {
    become_asynchronous();
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    judge(1, found(Defect::unreachable));
    others[1].local.in_recovery = false;
    others[1].local.position = position(1, 3000);
    run(milliseconds(100));
    out.clear();
    hear(1, 1, Resign{false, NodeId::none, Lsn{2000}});
    run(seconds(1));
    EXPECT_EQ(all<CloseGate>().size(), 1U);
    EXPECT_TRUE(all<OpenGate>().empty());
    EXPECT_FALSE(sent<WalRequest>().empty());
    EXPECT_TRUE(sent<VoteRequest>().empty());
    hear(1, 1, WalChunk{local.position, Lsn{2000}, "WAL"});
    hear(3, 1, request(true, 2, position(1, 1999)));
    EXPECT_FALSE(sent<VoteReply>().at(0).granted) << "a candidate must not overtake a relay that works";
    local.position = position(1, 2000);
    run(milliseconds(300));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(Outage, BeyondMaxLagNoFailoverIsPromisedOrMade) {
    become_asynchronous();
    lead_fit_standbys();
    EXPECT_TRUE(node->status(now).failover_possible);
    local.position = position(1, 2000 + settings.max_lag_on_failover);
    probes = found(Defect::disk_hangs);
    run(seconds(20));
    EXPECT_FALSE(node->status(now).failover_possible);
    EXPECT_EQ(role(), Role::primary);
}

TEST_F(Outage, NoFailoverIsPromisedOrMadeIfTheSuccessorCouldNotCommit) {
    settings.min_sync_standbys = 1;
    lead_two_servers();
    judge(2, {});
    probes = found(Defect::disk_hangs);
    run(seconds(20));
    EXPECT_FALSE(node->status(now).failover_possible);
    EXPECT_EQ(role(), Role::primary);
}

TEST_F(Outage, AStandbyThatRecoversFirstFromACommonFaultDoesNotTakeOver) {
    lead_fit_standbys();
    probes = found(Defect::disk_hangs);
    judge(2, probes);
    judge(3, probes);
    run(seconds(20));
    judge(2, {});
    run(seconds(2));
    EXPECT_EQ(role(), Role::primary);
}

TEST_F(Outage, AnIntactPrimaryNeverYieldsToADamagedStandby) {
    lead_two_servers();
    judge(2, found(Defect::data_damaged));
    for (const Defect defect : {Defect::write_failed, Defect::postmaster_hangs, Defect::disk_hangs}) {
        probes = found(defect);
        run(seconds(30));
        EXPECT_TRUE(has_lease());
    }
    local.promotable = false; // a smart shutdown
    sample();
    EXPECT_NE(node->obstacle(Switchover{}, now), "");
}

TEST_F(Outage, APrimaryThatMayServeSomeClientsYieldsOnlyToAFitStandbyThatOpensSoon) {
    lead_fit_standbys();
    judge(2, found(Defect::missing_extension));
    others[3].fitness = assess({.probes = {}, .replay = {.backlog = seconds(60)}, .standby = true, .may_lead = true});
    probes = found(Defect::write_failed);
    run(seconds(30));
    EXPECT_TRUE(has_lease());
}

TEST_F(Outage, OnlyAnOperatorPromotesAMemberThatWouldHarmData) {
    for (const Defect defect : {Defect::data_damaged, Defect::collation_differs}) {
        probes = found(defect);
        judge(3, probes);
        lose_primary();
        run(seconds(30));
        hear(3, 1, StandNow{});
        run(seconds(30));
        EXPECT_TRUE(sent<VoteRequest>().empty());
        EXPECT_NE(node->status(now).failover_reason.find("ha_failover(accept_data_loss => true)"), std::string::npos);
        probes.ignored = bit_of(defect);
        run(seconds(2));
        EXPECT_FALSE(sent<VoteRequest>().empty());
    }
}

TEST_F(Outage, AMemberThatWouldHarmDataIsNoTemporaryPrimary) {
    settings.priority = disk.configuration.members[1].priority = 0;
    probes = found(Defect::collation_differs);
    judge(3, {});
    others[3].local.position = position(1, raw(local.position.lsn) - 1);
    lose_primary();
    run(seconds(30));
    EXPECT_TRUE(sent<VoteRequest>().empty());
    probes = {};
    run(seconds(2));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(Outage, ADamagedPrimaryReturnsFromARestartInMaintenanceMode) {
    disk.configuration.paused = true;
    probes = found(Defect::data_damaged);
    judge(2, {});
    start(1);
    run(seconds(13));
    EXPECT_FALSE(sent<VoteRequest>().empty());
}

TEST_F(Outage, AStandbyEndsItsReplayWaitsOnlyIfThePrimaryCannotCommitWithoutIt) {
    for (const int minimum : {0, 1}) {
        settings.min_sync_standbys = minimum;
        follow_with(position(1, 1000), 1, {{Timeline{1}, Lsn::none}});
        EXPECT_FALSE(node->status(now).replay_blocks_commits) << "the primary may be dead";
        hear(1, 1, primary_heartbeat(1, 1));
        EXPECT_EQ(node->status(now).replay_blocks_commits, minimum == 1);
    }
    Heartbeat of_streaming_standby;
    of_streaming_standby.self = report(3, 1);
    hear(3, 1, of_streaming_standby);
    EXPECT_FALSE(node->status(now).replay_blocks_commits);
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
