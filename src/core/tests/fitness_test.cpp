// SPDX-License-Identifier: PostgreSQL
//
// The verdict on a member, and what elections, the status and a primary do with it.
#include "schedule.hpp"

namespace {

Fitness standby_with(const Probes &probes) { return assess({.probes = probes, .standby = true, .may_lead = true}); }
Probes finding(Defect defect) { return {.findings = {{defect, "has a problem"}}}; }

TEST(Fitness, WithoutEvidenceAMemberIsFit) {
    const Fitness fitness = standby_with({});
    EXPECT_TRUE(fitness.can_serve);
    EXPECT_TRUE(fitness.can_be_promoted());
    EXPECT_EQ(defect_codes(fitness), "");
}

TEST(Fitness, TheMostSeriousDefectComesFirstAndDecides) {
    const Fitness fitness =
        standby_with({.findings = {{Defect::missing_locale, "lacks de_DE"}, {Defect::postmaster_hangs, "hangs"}}});
    EXPECT_EQ(defect_codes(fitness), "postmaster_hangs,missing_locale");
    EXPECT_EQ(fitness.detail, "hangs");
    EXPECT_EQ(fitness.candidacy, Candidacy::impossible);
    EXPECT_FALSE(fitness.can_serve);
}

TEST(Fitness, EveryDefectHasACodeAndALaterReleasesIsNamedOther) {
    for (unsigned bit = 0; bit <= static_cast<unsigned>(Defect::lacks_slots); bit++) {
        const std::string code = defect_codes({.defects = 1U << bit});
        EXPECT_NE(code, "");
        EXPECT_NE(code, "other");
        EXPECT_EQ(defect_with_code(code), static_cast<Defect>(bit));
    }
    EXPECT_EQ(defect_codes({.defects = DefectSet{1} << 63}), "other");
}

TEST(Fitness, ANearlyFullDiskServesButIsNoCandidate) {
    const Fitness fitness = standby_with(finding(Defect::disk_full));
    EXPECT_TRUE(fitness.can_serve);
    EXPECT_FALSE(fitness.can_be_promoted());
}

TEST(Fitness, OnePeerThatConnectsProvesTheAddress) {
    const Probes none;
    EXPECT_TRUE(assess({.probes = none, .peers_unanswered = 1, .answers_itself = true}).has(Defect::unreachable));
    EXPECT_TRUE(assess({.probes = none, .answers_itself = false}).can_serve) << "it may be behind NAT";
    EXPECT_TRUE(
        assess({.probes = none, .peers_answered = 1, .peers_unanswered = 1, .answers_itself = false}).can_serve);
}

TEST(Fitness, ReplayMayWaitLongerForADiskThanForAnythingElse) {
    const Probes none;
    const auto stalled = [&](Duration time, bool on_disk) {
        return assess({.probes = none, .replay = {.stalled_for = time, .waits_for_disk = on_disk}, .standby = true})
            .has(Defect::replay_stalled);
    };
    EXPECT_TRUE(stalled(seconds(3), false));
    EXPECT_FALSE(stalled(seconds(9), true));
    EXPECT_TRUE(stalled(seconds(10), true));
}

TEST(Fitness, TimeoutsUnderOverloadProveNothing) {
    const Probes overloaded{.overloaded = true};
    EXPECT_TRUE(assess({.probes = overloaded, .peers_unanswered = 2, .answers_itself = false}).can_serve);
}

TEST(Fitness, ABacklogIsReportedAndCountsTowardThePromotion) {
    const Probes none;
    const Fitness slow =
        assess({.probes = none, .replay = {.backlog = seconds(40)}, .standby = true, .may_lead = true});
    EXPECT_EQ(defect_codes(slow), "replay_slow");
    EXPECT_TRUE(slow.can_be_promoted());
    EXPECT_GT(slow.promotion_time, seconds(40));
    EXPECT_TRUE(opens_much_sooner(standby_with({}), slow));
    EXPECT_FALSE(opens_much_sooner(standby_with({}), standby_with({})));
    EXPECT_EQ(assess({.probes = none, .replay = {.backlog = seconds(40)}, .standby = true}).defects, 0U);
}

// Node 3 is a standby whose reports the test writes.
class Verdicts : public Schedule {
protected:
    Probes probes;
    ReplayProgress replay;
    Fitness of_3 = standby_with({});
    Position at_3 = position(1, 1000);

    void observe() {
        local.replayed = local.position.lsn;
        step(Sampled{.local = local, .history = {}, .confirmed = local.replayed, .probes = probes, .replay = replay});
    }
    MemberReport report_of_3() {
        MemberReport self = report(3, 1);
        self.local.position = at_3;
        self.local.replayed = at_3.lsn;
        self.fitness = of_3;
        return self;
    }
    void run(Duration time) {
        for (const Instant end = now + time; now < end; now += milliseconds(10)) {
            Heartbeat heartbeat;
            heartbeat.self = report_of_3();
            heartbeat.config_version = disk.configuration.version;
            hear(3, 1, heartbeat);
            observe();
            if (node->next_deadline() <= now)
                step(Tick{});
        }
    }
    void lose_primary() {
        start(2);
        Heartbeat heartbeat = primary_heartbeat(1, 1);
        heartbeat.self.local.in_recovery = false;
        hear(1, 1, heartbeat);
        run(milliseconds(20));
        out.clear();
        hear(1, 1, Resign{});
    }
    void lead_for(Duration time) {
        for (const Instant end = now + time; now < end && role() == Role::primary; now += milliseconds(100)) {
            observe();
            step(Tick{});
            hear(3, 1, confirmation(now, disk.configuration.version, report_of_3()));
            MemberReport second = report(2, 1);
            second.fitness = standby_with(finding(Defect::write_failed));
            hear(2, 1, confirmation(now, disk.configuration.version, second));
        }
    }
    bool stood() const { return !sent<VoteRequest>().empty(); }
};

TEST_F(Verdicts, AFitMemberStandsAtOnce) {
    lose_primary();
    run(milliseconds(100));
    EXPECT_TRUE(stood());
}

TEST_F(Verdicts, AMemberThatCannotBePromotedVotesButNeverStands) {
    probes = finding(Defect::postmaster_hangs);
    lose_primary();
    run(seconds(30));
    EXPECT_FALSE(stood());
    hear(3, 1, request(false, 2, local.position));
    EXPECT_TRUE(sent<VoteReply>().at(0).granted);
}

TEST_F(Verdicts, ALastResortWaitsForAFitMemberButNotForEver) {
    probes = finding(Defect::missing_extension);
    lose_primary();
    run(seconds(9));
    EXPECT_FALSE(stood());
    run(seconds(2));
    EXPECT_TRUE(stood());
}

TEST_F(Verdicts, ALastResortStandsAfterOneLeaseIfNoMemberIsFit) {
    probes = finding(Defect::missing_extension);
    of_3 = standby_with(probes);
    lose_primary();
    run(milliseconds(1900));
    EXPECT_FALSE(stood());
    run(milliseconds(400));
    EXPECT_TRUE(stood());
}

TEST_F(Verdicts, ASlowMemberWaitsAsLongAsTheOtherWouldSave) {
    replay.backlog = seconds(4);
    lose_primary();
    run(milliseconds(3900));
    EXPECT_FALSE(stood());
    run(milliseconds(400));
    EXPECT_TRUE(stood());
}

TEST_F(Verdicts, AFailedPromotionIsRememberedAfterARestart) {
    lose_primary();
    run(milliseconds(30));
    win(2);
    ASSERT_EQ(role(), Role::promoting);
    EXPECT_EQ(all<Promote>().at(0).stall_timeout, seconds(3));
    start(2);
    EXPECT_TRUE(node->fitness().has(Defect::promotion_failed));
    disk.term = term(3);
    local.position = position(3, 2000);
    start(2);
    EXPECT_TRUE(node->fitness().can_be_promoted());
}

// Both standbys' promotion_command refuses, so they win in turn.
TEST_F(Verdicts, FollowingAWinnerThatFailsTooDoesNotEndTheBackOff) {
    of_3 = standby_with(finding(Defect::promotion_failed));
    lose_primary();
    Duration pause{0};
    for (unsigned in_term = 2; in_term <= 8; in_term += 2) {
        const Instant failed = now;
        for (out.clear(); !stood() && now - failed < seconds(60);)
            run(milliseconds(10));
        pause = now - failed;
        win(in_term);
        ASSERT_EQ(role(), Role::promoting);
        step(PromotionFailed{"refused", true});
        Heartbeat winner = primary_heartbeat(3, in_term + 1);
        winner.history.clear();
        hear(3, in_term + 1, winner);
        hear(3, in_term + 1, Resign{});
    }
    EXPECT_GE(pause, seconds(8));
}

TEST_F(Verdicts, APromotionIsNotGivenUpEarlyWithoutAnAlternative) {
    of_3 = standby_with(finding(Defect::write_failed));
    lose_primary();
    run(milliseconds(30));
    win(2);
    EXPECT_EQ(all<Promote>().at(0).stall_timeout, seconds(60));
}

TEST_F(Verdicts, ASlowWinnerResignsWhenAFastMemberAppears) {
    replay.backlog = seconds(30);
    of_3.promotion_time = seconds(30);
    lose_primary();
    run(milliseconds(30));
    win(2);
    run(seconds(1));
    ASSERT_EQ(role(), Role::promoting);
    of_3 = standby_with({});
    run(milliseconds(300));
    EXPECT_EQ(role(), Role::standby);
}

TEST_F(Verdicts, AFitMemberFetchesTheWalOfAnUnfitOneAndThenStands) {
    of_3 = standby_with(finding(Defect::write_failed));
    at_3 = position(1, 1010);
    lose_primary();
    run(milliseconds(100));
    ASSERT_EQ(sent<WalRequest>().size(), 1U);
    EXPECT_EQ(sent<WalRequest>()[0].from, position(1, 1000));
    hear(3, 1, WalChunk{position(1, 1000), Lsn{1010}, "abcd"});
    step(WalAppended{position(1, 1004)});
    EXPECT_EQ(sent<WalRequest>().at(1).from, position(1, 1004));
    hear(3, 1, WalChunk{position(1, 1000), Lsn{1010}, "abcd"}); // a duplicate
    hear(3, 1, WalChunk{position(1, 1004), Lsn{1010}, "efghij"});
    EXPECT_EQ(all<AppendWal>().size(), 2U);
    out.clear();
    run(milliseconds(100));
    EXPECT_FALSE(stood());
    local.position = at_3;
    run(milliseconds(50));
    EXPECT_EQ(sent<VoteRequest>().at(0).position, at_3);
}

TEST_F(Verdicts, ARequestThatCameTooEarlyIsRepeatedAtTheDonorsRefusal) {
    of_3 = standby_with(finding(Defect::replay_stalled));
    at_3 = position(1, 1010);
    lose_primary();
    run(milliseconds(30));
    ASSERT_TRUE(stood());
    hear(3, 1, VoteReply{true, term(2), false, Refusal::position_behind, at_3, {}});
    EXPECT_EQ(sent<WalRequest>().size(), 2U);
    EXPECT_TRUE(sent<StandNow>().empty());
}

TEST_F(Verdicts, NoWalIsFetchedFromAFitMemberOrAnotherTimeline) {
    at_3 = position(1, 1010);
    lose_primary();
    run(seconds(1));
    of_3 = standby_with(finding(Defect::write_failed));
    at_3 = position(2, 1010);
    run(seconds(1));
    EXPECT_TRUE(sent<WalRequest>().empty());
}

TEST_F(Verdicts, ADonorThatCannotSendItsWalIsAskedToStand) {
    of_3 = standby_with(finding(Defect::missing_locale));
    at_3 = position(1, 1010);
    lose_primary();
    run(milliseconds(20));
    hear(3, 1, WalChunk{position(1, 1000), Lsn{1000}, ""});
    EXPECT_EQ(sent<StandNow>().size(), 1U);
}

TEST_F(Verdicts, WalIsRelayedOnlyWithoutAPrimary) {
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    hear(3, 1, WalRequest{position(1, 900)});
    EXPECT_TRUE(all<SendWal>().empty());
    hear(1, 1, Resign{});
    hear(3, 1, WalRequest{position(1, 900)});
    EXPECT_EQ(all<SendWal>().at(0).end, Lsn{1000});
}

TEST_F(Verdicts, ACandidateThatGaveUpAnIncompleteRecordIsNotBehind) {
    lose_primary();
    VoteRequest asked = request(true, 2, position(1, 900));
    hear(3, 1, asked);
    asked.incomplete_to = position(1, 999);
    hear(3, 1, asked);
    asked.incomplete_to = position(1, 1000);
    hear(3, 1, asked);
    EXPECT_FALSE(sent<VoteReply>().at(0).granted);
    EXPECT_FALSE(sent<VoteReply>().at(1).granted);
    EXPECT_TRUE(sent<VoteReply>().at(2).granted);
}

TEST_F(Verdicts, FailoverNeedsAFitStandbyAndTakesAsLongAsItsBacklog) {
    start_and_lead();
    of_3.promotion_time = seconds(7);
    lead_for(seconds(1));
    EXPECT_EQ(node->status(now).failover_time, seconds(7) + settings.lease_duration);
    of_3 = standby_with({.findings = {{Defect::disk_full, "has 0 MB left"}}});
    lead_for(seconds(1));
    const Status status = node->status(now);
    EXPECT_FALSE(status.failover_possible);
    EXPECT_FALSE(status.failover_time);
    EXPECT_NE(status.failover_reason.find("n3 has 0 MB left"), std::string::npos) << status.failover_reason;
}

TEST_F(Verdicts, APrimaryThatServesNoClientsSwitchesOverToTheFitStandby) {
    start_and_lead();
    probes = finding(Defect::postmaster_hangs);
    lead_for(seconds(2));
    EXPECT_EQ(role(), Role::primary);
    lead_for(seconds(2));
    EXPECT_EQ(sent<Resign>().at(0).successor, id(3));
}

TEST_F(Verdicts, AHangingDiskIsReportedAtOnceButEndsTheServiceOnlyAtItsTimeout) {
    start_and_lead();
    probes = finding(Defect::disk_hangs);
    lead_for(milliseconds(2900));
    EXPECT_TRUE(node->fitness().has(Defect::disk_hangs));
    EXPECT_TRUE(node->fitness().can_serve);
    lead_for(milliseconds(500));
    EXPECT_FALSE(node->fitness().can_serve);
    EXPECT_EQ(role(), Role::deposed);
}

TEST_F(Verdicts, AStandbyCanMakeThePrimaryUnreachableWithOrWithoutAStream) {
    start_and_lead();
    lead_for(settings.lease_duration);
    for (const bool streams : {false, true}) {
        MemberReport self = report_of_3();
        self.local.streaming = streams;
        self.connections = {{id(1), false}};
        hear(3, 1, confirmation(now, disk.configuration.version, self));
        observe();
        EXPECT_TRUE(node->fitness().has(Defect::unreachable));
    }
}

TEST_F(Verdicts, AProbeFromBeforeThisStartCountsForNothing) {
    start_and_lead();
    MemberReport self = report_of_3();
    self.connections = {{id(1), false}};
    hear(3, 1, confirmation(now, disk.configuration.version, self));
    observe();
    EXPECT_FALSE(node->fitness().has(Defect::unreachable));
}

TEST_F(Verdicts, AStandbyThatLacksAnExtensionIsBetterThanAPrimaryThatHangs) {
    start_and_lead();
    of_3 = standby_with(finding(Defect::missing_extension));
    lead_for(seconds(1));
    EXPECT_NE(node->obstacle(Switchover{}, now), "");
    probes = finding(Defect::postmaster_hangs);
    lead_for(seconds(9));
    EXPECT_EQ(sent<Resign>().at(0).successor, id(3));
}

TEST_F(Verdicts, ItStaysWithoutAStandbyThatWouldServeClients) {
    start_and_lead();
    probes = finding(Defect::postmaster_hangs);
    of_3 = standby_with(finding(Defect::write_failed));
    lead_for(seconds(30));
    EXPECT_TRUE(has_lease());
    EXPECT_TRUE(sent<Resign>().empty());
}

TEST_F(Verdicts, ShortFailuresDoNotAddUpAndCauseOneEvent) {
    start_and_lead();
    for (int i = 0; i < 5; i++) {
        probes = finding(Defect::postmaster_hangs);
        lead_for(seconds(2));
        probes = {};
        lead_for(milliseconds(200));
    }
    EXPECT_TRUE(sent<Resign>().empty());
    const auto is_unfit = [](const Note &note) { return std::string(note.code) == "unfit"; };
    EXPECT_EQ(std::ranges::count_if(all<Note>(), is_unfit), 1);
}

TEST_F(Verdicts, TheStatusNeverShowsTwoPrimaries) {
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    hear(3, 2, primary_heartbeat(3, 2));
    const Status status = node->status(now);
    EXPECT_EQ(status.members[0].report.role, Role::deposed);
    EXPECT_NE(status.members[0].liveness, Liveness::alive);
    EXPECT_EQ(status.members[2].report.role, Role::primary);
}

TEST_F(Verdicts, AStreamThatEndsWithTheHeartbeatsIsNotSaidToHang) {
    start(2);
    hear(1, 1, primary_heartbeat(1, 1));
    for (int i = 0; i < 10; i++) {
        now += milliseconds(200);
        hear(1, 1, primary_heartbeat(1, 1));
    }
    local.streaming = true;
    now += milliseconds(900);
    step(Sampled{.local = local, .history = {}, .silence = milliseconds(700)});
    const auto hangs = [](const Note &note) { return std::string(note.code) == "stream_hangs"; };
    EXPECT_EQ(std::ranges::count_if(all<Note>(), hangs), 0);
    hear(1, 1, primary_heartbeat(1, 1));
    step(Sampled{.local = local, .history = {}, .silence = milliseconds(700)});
    EXPECT_EQ(std::ranges::count_if(all<Note>(), hangs), 1);
}

} // namespace
