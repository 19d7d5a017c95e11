// SPDX-License-Identifier: PostgreSQL
//
// The simulator under test: some hundred seeds hold every promise, the same seed always goes the same
// way, and each planted defect is noticed.  The last part keeps the rest honest: checkers that cannot
// see a broken fake would not see a broken core.
#include "sim/plants.hpp"
#include "sim/runner.hpp"

#include <algorithm>
#include <gtest/gtest.h>

namespace {

using namespace pg_ha::sim;

class Simulation : public testing::Test {
protected:
    static void SetUpTestSuite() { catch_broken_invariants(); }
};

struct Counter : TraceSink {
    std::size_t lines = 0;
    void line(const std::string &) override { lines++; }
};

std::string story(const ManyVerdicts &result) {
    std::string text;
    for (const auto &[options, verdict] : result.violations)
        text += "sim --seed " + std::to_string(options.seed) + " --verbose: " + verdict.violation + "\n" +
                describe(options);
    return text;
}

TEST_F(Simulation, HoldsItsPromisesInManySeeds) {
    ManySeeds plan;
    plan.count = 500;
    const ManyVerdicts result = run_many(plan);
    EXPECT_EQ(result.seeds, plan.count);
    EXPECT_TRUE(result.violations.empty()) << story(result);
    EXPECT_GT(result.total.failovers, plan.count) << "so calm a run proves nothing";
    EXPECT_GT(result.total.acknowledged, 100 * plan.count);
    EXPECT_GT(result.total.rewinds, plan.count / 10);
    EXPECT_LE(result.total.liveness_skipped, plan.count / 100) << "too many clusters beyond help";
}

// The first seeds would not notice if one of these bugs became real.
TEST_F(Simulation, HoldsItsPromisesInTheSeedsThatCatchRareBugs) {
    ASSERT_FALSE(seeds_of_rare_plants().empty());
    for (const std::uint64_t seed : seeds_of_rare_plants()) {
        const Verdict verdict = run_seed(draw_options(seed));
        EXPECT_EQ(verdict.outcome, Outcome::good) << "seed " << seed << ": " << verdict.violation;
    }
}

// Seeds that broke a promise once, each by a defect of its own.  A change of the simulator may lead a seed another
// way, so what it has taught is a test of the core or a rule of the fakes as well; the name says which.
struct Regression {
    const char *name;
    std::uint64_t seed;
};
constexpr Regression regressions[] = {
    {"AfterAFailedSaveTheSyncRuleIsTold", 1},
    {"RecordMakesAVoterOfWhoHasNotSeenIt", 84},
    {"OldResignationOfAPrimaryThatCameBack", 336},
    {"SecondSaveOfAStepFails", 582},
    {"PreVotesOnSlowLinks", 1085},
    {"NewIdentityKnowsNoLivingSeed", 1479},
    {"NewIdentitiesKnowOnlyEachOther", 1561},
    {"TwoOfFiveIdentitiesLost", 3912},
    {"ReadBeforeTheNewRuleWasInEffect", 114123},
    {"QuestionDroppedByAFailedSave", 216553},
    {"HistoriesComparedByAnOldSample", 524733},
    {"OldCopyThatKnowsOnlyDeadIdentities", 226},                 // Schedule.AnOldRecordIsShownToAPrimaryThatItDoesNotName
    {"CascadeFromAServerThatWasPutBack", 257},                   // Postgres::accept
    {"FollowsWhoWasPromotedByHand", 4053},                       // Postgres::accept, server/gate.cpp
    {"OnlyTheDataVoterLostBesideTwoWitnesses", 10737},           // World::could_elect
    {"DeadLearnerHeardAfterAStall", 17166},                      // Schedule.WhoWasHeardButDoesNotAnswerBecomesNoVoter
    {"RewoundBesideATimelineMadeByHand", 72394},                 // Checkers::rejoin_asked
    {"ConfirmationsThatDoNotGetThrough", 10202},                 // scenarios/unheard_confirmations.txt
    {"ConfirmationsOfBothDoNotGetThrough", 30364},               // the same, with three hosts
    {"SaveThatFailedAndYetIsStored", 46689},                     // Sync.AFailedSaveThatMayBeStoredLoosensNothing
    {"ACopyThatFollowsAnOlderPrimaryUntilItIsRefused", 2019126}, // the checker took the original's term for the copy's
    {"WholeOnlyWhenNoChangeIsUnderWay", 2077816},                // World::obstacle
    {"TwoCandidatesThatSplitTheVotesAgainAndAgain", 22811},      // Schedule.OnlyOneOfThoseAheadIsToldToStand
    {"WorkersActByWhatTheyFailedToSave", 17390},                 // World::quorum_survives
    {"RemovedAndThenPutBack", 7000123},                          // Schedule.ARemovedMemberComesBackAsSomebodyElse
    {"RemovedAndKnowsNobodyAnyMore", 7003735},                   // Schedule.ARemovedMemberIsToldWhenItAnswersThePrimary
    {"ElectedWhileItsRulesWereUnderWay", 8060712},               // Schedule.AWinnerWaitsForTheRulesThatAreUnderWay
    {"ALateLookAfterTheClockStoodStill", 8023641},               // Checkers::enters_sync_set
    {"RemovedAndTheNewPrimaryIsAStranger", 8075562},             // Schedule.ARemovedMemberIsShownWhoTheMembersAre
    {"LastPrimaryThatDiedAndHeardOfALaterTerm", 307153},         // Checkers::stands
    {"AHeartbeatThatTakesThePatience", 300441},                  // Copies::delayed
    {"WholeButForAStreamThatHangs", 327102},                     // World::member_obstacle
    {"LastPrimaryThatDiedBeforeItSpoke", 10043640},              // Checkers::stands
    {"HangingStreamsLookedWellUnderANewRule", 8313001},          // Sync.StreamsThatHangDoNotLookWellUnderANewRule
    {"AdmittedAndTheNextSaveFailed", 12047119},                  // Identities.AnAdmissionThatWasStoredCounts...
    {"OnlyWhoMustNotLeadHasTheCommits", 15500152},               // StandIn.StandsAfterTheOthersWhenOneOfThemLacksItsWal
    {"AStandInWhoseWorkerStartsAgain", 15612541},                // StandIn.APrimaryWhosePriorityBecomesZeroHandsOver
    {"HandedOverWhileTheOthersHadToBeRewound", 18084348},        // Operator.ASwitchoverCountsOnNobodyWhoMayHaveToBeRewound
    {"PutBackAndPromotedByHandToTheTermsNumber", 15016106},      // Postgres::accept
    {"CloneOfALaterTermHeardByAnOlderPrimary", 18097012},        // Schedule.WalOfALaterTermIsNotRewoundToAnOlderPrimary
    {"CascadeEndsWhereItsUpstreamIsPromoted", 18100044},         // Postgres::pump
    {"HandedOverInAStepThatCouldNotBeSaved", 18082038},          // Operator.ASwitchoverBegunInAStepThatCouldNotBeSavedIsVoid
    {"FollowsAfterAPromotionThatFailed", 17007843},              // Postgres::finish_promotion
    {"HandedOverToOneThatHadJustDied", 15806627},                // Operator.ASwitchoverWaitsForAWordOfTheSuccessor
    {"HeardLateAfterAStandstill", 11298},                        // Sync.WhoWasHeardLateIsNotLetIn
    {"OnlySomeStreamsHang", 468},                                // Node::Impl::advance_configuration
    {"AFlushThatTakesThePatience", 4441},                        // Copies::gets_further
    {"APacketThatTakesThePatience", 42368},                      // the same
    {"StandsInBesideOneVoterAndAReader", 90484},                 // World::obstacle
    {"AZoneThatHadJustBeenStopped", 19395},                      // S15: the checker looked at what was some time old
    {"NobodyLedAndNobodyCaughtUp", 21859},                       // Copies::look
    {"StoodByOrderAfterNobodyHadLedForLong", 50752},             // the same
    {"RewoundAfterItHadLostItsState", 3029497},                  // Postgres::correct_state
    {"PromotedByHandBeforeItWasAdmitted", 72},                   // Node::Impl::sampled
    {"AVoteTakenBackInAStepThatCouldNotBeSaved", 43},            // Node::Impl::persist_failed
    {"OnlyTheOtherZoneHangs", 704557},                           // Node::Impl::watch_streams
    {"OrderedToStandFarFromTheOnlyOtherVoter", 47885},           // Node::Impl::majority_rtt
    {"StoodStillWhileItsStreamHung", 70218},                     // Postgres::watch_stream
    {"ClonedFromALaterTimeline", 46224},                         // Checkers::rejoin_asked
    {"LostBeforeItVoted", 685300},                               // Copies::look: the primary counts such an outage, too
    {"AStreamHungBesideTheOtherZone", 516239},                   // S15: the checker did not know what nobody knows
    {"PutBackWithItsMemoryAndPromotedByHand", 598068},           // Node::Impl::doubt_upstream
    {"ASaveFailedAndTheGateWasLeftOpen", 69359},                 // Node::Impl::persist_failed
    {"ASaveFailedAndTheLeaseWasLeft", 97345},                    // the same
    {"OthersStoodInVainAfterAForcedFailover", 602175},           // Forced.TheOnlyVoterLeadsAgainAfter...
    {"ConfirmedJustBeforeAnOldCopyWasPutBack", 33558},           // S14: the checker missed a copy that was there
    {"ConfirmedAndThenPromotedByHand", 37157},                   // Copies::voted
    {"CrashedBeforeItHadTheNumberOfItsTimeline", 50128},         // Identities.WhoStoodForItsTimelineGoesOnAfterARestart
    {"RemovedAndStoodInVain", 49669},                            // Identities.ARemovedMemberForgetsATermInWhichItStoodInVain
    {"PutBackToWhenItStoodForItsTimeline", 33914},               // Checkers::rejoin_asked
    {"GaveItsNumberUpAndWithThatItsIdentity", 62489},            // Checkers::elects_only_with
    {"OneOutageCountedTwice", 75584},                            // StreamWatch::lose
    {"AnAnswerThatWasHeldUpForSeconds", 4976},                   // MemberTable::answered
    {"BackWithATimelineThatItWasNotElectedFor", 270},            // UnelectedWal.CountsOnceItHasTheVotesOfItsNumber
    {"PutBackWithItsMemory", 81},                                // PutBack.AServerPutBackWithItsMemoryHasNoVote
    {"AnOnlyVoterForgotALaterTerm", 3057},                       // Forced.AnOnlyVoterThatHearsOfALaterTermFromAStandbyRemembersIt
    {"ALearnerInTheSyncSetBesideVoters", 5799},                  // voter_step() in membership.cpp
    {"VotedAndGaveItsIdentityUpInOneStep", 20945},               // Node::Impl::decide_vote
    {"CameInAfterAStallAndWasGone", 22155},                      // Node::Impl::finish_postgres_first
    {"RewoundAfterItWasPutBack", 19176},                         // Checkers::rejoin_asked
    {"ElectedIntoTheTermOfAnotherForcedOne", 20399},             // Checkers::forced
    {"TheOnlyVoterBesideThoseWhoOnlyRead", 69575},               // Readers.OfThreeTwoVoteOnIfThePrimaryWouldBeTheOnlyVoter
    {"ClonedWhileAnotherWasCutOff", 81698},                      // World::can_lose_identity
    {"ElectedBesideAnOlderPrimaryWithMoreWal", 95098},           // Identities.AWinnerWhoseTimelineGotAnotherNumberKeepsItsVote
    {"PutBackAndKnowsNobodyAnyMore", 97042},                     // Operators::knows_nobody
    {"TheOnlyVoterHearsOfALaterTermAndOfStrangers", 110210},     // Node::Impl::on_heartbeat
    {"CommitsWaitedForTwoWhoNeverCameBack", 167226},             // World::demand_no_standbys
    {"ARuleThatWasInEffectBeforeItBegan", 191284},               // Postgres::rule_done
    {"CommitsWaitedForThreeOfThree", 194687},                    // World::demand_no_standbys
    {"AMemberWithOneFieldMore", 120},                            // LastRelease.WhatALaterVersionRecordsIsStoredAndPassedOn
    {"ALeaseCutWhileAPromiseWasUnderWay", 21631},
    {"APromiseCutByARecordThatWasNotStored", 110188},
    {"NobodyMayLeadAndElectionsArePaused", 111594},
    {"OneStandbyIsCutOffAndTheOtherSuspected", 133559},
    {"TheOtherZoneIsSuspected", 141952},
    {"WalOfAnotherNumberAndALostIdentity", 174337},
    {"TwoMembersFindDamagedWalAfterHealing", 28473},
    {"TheSuccessorFindsDamagedWalAfterThePrimaryDied", 52295},
    {"ForcedElsewhereAndThatOneIsGone", 216651},
    {"StandsInAfterALeaseShorterThanItsPatience", 256217},
    {"AnOrderToStandBetweenRegions", 270367},
    {"ElectionsOnSlowDisks", 282943},
    {"ReplacedVoterConfirmsUnderItsName", 13246},     // the checker did not count that second copy
    {"VoteTakenBackAndGivenAgainInOneSave", 1002667}, // the checker took the second taking back for a change without a majority
    {"RemovedMemberBelievesALaterPrimary", 1117396},
    {"OneStandbyLostAndTheOtherCannotSave", 1160934}, // commits have to wait then, and the checker did not know it
    {"ForcedServerReachesTheTermOfAnother", 1335001},
    {"CopyFromBeforeAPromotionByHandWasNoted", 1446023}, // echo_for_standby
    {"CopyOfAPromotionByHandOnAFullDisk", 1465468},      // the same
    {"ShorterLeaseThatCannotBeSaved", 1772222},
    {"CandidateLosesItsVoteMeanwhile", 1924204},
    {"LeaseMadeShorterAndLongerAgain", 1946156},          // the checker held a voter to the promise from before both
    {"AnotherNumberUnnoticedAndTheStateLost", 2053242},   // echo_for_standby
    {"PutBackAndPromotedByHandAtOnce", 2135746},          // the limit of I4: Postgres::passes_for_primary
    {"ThoseLeftGoByTheRecordBeforeAFailedSave", 2237441}, // World::quorum_survives
    {"VoterDelayedWhileAnotherIsElected", 2265187},       // Copies::delayed
    {"MemoryCopiedWhileAnAnswerWasOnItsWay", 2373015},    // Postgres::rule_done
    {"RemovedByASaveInWhichThePrimaryDied", 2567153},     // the checker did not know that record
    {"ForcedAfterItsPromotionByHand", 2686285},           // the limit of I4: Postgres::forced_on_hand_made
    {"WinnerUnknownToAVoterThatCannotSave", 2770462},     // a limit, under I10
    {"WakesBesideASecondTimelineOfOneNumber", 2823179},   // the limit of I4: Postgres::passes_for_primary
    {"UnexplainedWalAndAnotherNewIdentity", 2841298},     // Host::start_worker
    {"BlamedTogetherWithTheOtherZone", 2870592},          // a limit, under Zones
    {"WorksOffALongBacklog", 3404168},                    // Copies::works_off_backlog
    {"StartsDuringAnElectionInTwoZones", 3603368},        // Node::Impl::look_at_zones
    {"CommitWaitsOnAMachineThatStandsStill", 3727058},    // Postgres::clock_stood
    {"ShownAShorterLeaseThatIsOver", 3932138},            // Node::Impl::puts_off
    {"RestartsBeforeTheOtherZoneIsLinked", 4318727},      // Node::Impl::look_at_zones
    {"LostBeforeItCouldEverFollow", 4355893},             // Copies::look
    {"StreamsAgainJustAsItIsTakenForLost", 5154527},      // World::member_obstacle
    {"CutBetweenTwoLooks", 5435465},                      // Faults::cut_until
    {"PromotedByHandOnAFullDiskAndKilled", 5448352},      // echo_for_standby
    {"DidNotKeepUpWhileItEnteredTheSyncSet", 6205138},    // Copies::failed_to_enter
    {"CommitFlushedByALaterOne", 6303670},                // Postgres::insert
    {"OnlyVoterDamagedWhileAStandbyIsReplaced", 6309618}, // World::could_elect
    {"PausedAndTheNewestStandbyIsDamaged", 6313355},      // Node::Impl::obstacle_to
    {"RepairedAndThenAnIncompleteRecord", 6319362},       // Postgres::read_local_wal
    {"OnlyReadReplicasAreLeftWhole", 6312652},            // World::heal_core
    {"RecordInsertedBeforeItIsFlushed", 6329250},         // Postgres::insert
    {"RecordInsertedBeforeItIsFlushedToo", 6395385},      // likewise
    {"OldCopyOfPrimaryLowersNoWatermark", 4894},          // Postgres::accept
    {"RelayRequestedBeforeTheDonorLostThePrimary", 5607}, // Node::Impl::request_wal
    {"FirstBallotOfFlawlessStandbyIsEarly", 12033},       // Node::Impl::defers_until
    {"FirstBallotOfFlawlessStandbyIsEarlyToo", 13562},    // likewise
    {"PriorityRaisedWithoutAPrimary", 6411273},           // Node::Impl::stands_in
    {"SecondForcedPromotionFails", 6600993},              // reason_to_keep
    {"StandbyRestoredWhileThePrimarySaves", 7002761},     // note_unprocessed
    {"RestartOnSlowDisksIsAwaitedLonger", 6628792},       // the checker
    {"LongerLeaseIsStillBeingSaved", 6631754},            // Node::keepalive
    {"RelayOverASlowLink", 6747628},                      // the checker
    {"IntactStandbyHasTheSlowerRelay", 6743132},          // Node::Impl::on_wal_request
    {"SlowWinnerIsInvitedAgain", 6771946},                // Node::Impl::consider_faster_rival
    {"StandInOvertakesARelay", 6788562},                  // Node::Impl::behind
};

// The seeds below it were found without that fault, and would take another course with it.
constexpr std::uint64_t first_seed_with_gray_failures = 6400001;

class Regressions : public testing::TestWithParam<Regression> {};

TEST_P(Regressions, HoldsItsPromises) {
    catch_broken_invariants();
    Options options = draw_options(GetParam().seed);
    if (options.seed < first_seed_with_gray_failures)
        options.fault_every[static_cast<std::size_t>(Fault::gray)] = 0;
    const Verdict verdict = run_seed(options);
    EXPECT_EQ(verdict.outcome, Outcome::good) << "seed " << GetParam().seed << ": " << verdict.violation;
}

INSTANTIATE_TEST_SUITE_P(Seeds, Regressions, testing::ValuesIn(regressions),
                         [](const auto &info) { return std::string(info.param.name); });

TEST_F(Simulation, HoldsItsPromisesWhenPrimariesKeepTheirRole) {
    bool has_effect = false;
    for (std::uint64_t seed = first_seed_that_keeps_role; seed < first_seed_that_keeps_role + 130; seed++) {
        Options options = draw_options(seed);
        if (!options.keeps_role)
            continue;
        const Verdict verdict = run_seed(options);
        EXPECT_EQ(verdict.outcome, Outcome::good) << "seed " << seed << ": " << verdict.violation;
        options.keeps_role = false;
        has_effect = has_effect || run_seed(options).trace_hash != verdict.trace_hash;
    }
    EXPECT_TRUE(has_effect);
}

TEST_F(Simulation, RepeatsASeedBitForBit) {
    for (std::uint64_t seed = 1; seed <= 20; seed++) {
        const Verdict once = run_seed(draw_options(seed)), again = run_seed(draw_options(seed));
        EXPECT_EQ(once.trace_hash, again.trace_hash) << "seed " << seed;
        EXPECT_EQ(once.statistics.acknowledged, again.statistics.acknowledged) << "seed " << seed;
    }
}

TEST_F(Simulation, GoesTheSameWayWhenItIsTraced) {
    for (std::uint64_t seed = 1; seed <= 5; seed++) {
        Counter counter;
        counter.everything = true;
        EXPECT_EQ(run_seed(draw_options(seed)).trace_hash, run_seed(draw_options(seed), &counter).trace_hash);
        EXPECT_GT(counter.lines, 100u);
    }
}

TEST_F(Simulation, DrawsOnlySettingsThatAServerWouldAccept) {
    for (std::uint64_t seed = 1; seed <= 2000; seed++) {
        const Options options = draw_options(seed);
        pg_ha::Settings settings;
        settings.node_name = "n1";
        settings.heartbeat_interval = pg_ha::Duration{options.heartbeat};
        settings.lease_duration = pg_ha::Duration{options.lease};
        const auto errors = pg_ha::validate(settings);
        EXPECT_TRUE(errors.empty()) << "seed " << seed << ": " << errors.front().message;
    }
}

class PlantedDefect : public testing::TestWithParam<Sabotage> {};

TEST_P(PlantedDefect, IsNoticed) {
    catch_broken_invariants();
    ManySeeds plan;
    plan.count = 150;
    plan.sabotage = GetParam();
    plan.keep_going = true;
    const bool costs_time = GetParam() == Sabotage::never_heals || GetParam() == Sabotage::saves_in_a_row;
    const Outcome expected = costs_time ? Outcome::stuck : Outcome::unsafe;
    bool noticed = false;
    for (; !noticed && plan.first < 6000; plan.first += plan.count) { // some defects need a rare moment
        const ManyVerdicts result = run_many(plan);
        noticed = std::any_of(result.violations.begin(), result.violations.end(),
                              [&](const auto &found) { return found.second.outcome == expected; });
    }
    EXPECT_TRUE(noticed) << "it went unnoticed in " << plan.first << " seeds";
}

INSTANTIATE_TEST_SUITE_P(Fakes, PlantedDefect,
                         testing::Values(Sabotage::gate_stays_open, Sabotage::votes_forgotten,
                                         Sabotage::lost_state_keeps_identity, Sabotage::lease_ignored,
                                         Sabotage::lease_not_rechecked, Sabotage::stale_position, Sabotage::half_rewound_opens,
                                         Sabotage::waiters_released, Sabotage::released_on_demotion,
                                         Sabotage::never_heals, Sabotage::saves_in_a_row),
                         [](const auto &info) {
                             Options options;
                             options.sabotage = info.param;
                             return std::string(plant_of(options).name);
                         });

// ---- the WAL tree ------------------------------------------------------------------------------------

using pg_ha::Timeline;

TEST(WalTree, KnowsWhatAHistoryContains) {
    WalTree wal;
    const BranchId root = wal.create(Timeline{1}, {}, 0);
    const BranchId left = wal.create(Timeline{2}, {root, 1000}, 1);
    const BranchId right = wal.create(Timeline{3}, {root, 800}, 2);
    EXPECT_TRUE(wal.contains({left, 1200}, {root, 1000}));
    EXPECT_FALSE(wal.contains({left, 1200}, {root, 1001}));
    EXPECT_FALSE(wal.contains({right, 1200}, {root, 900}));
    EXPECT_FALSE(wal.contains({right, 1200}, {left, 1100}));
    EXPECT_TRUE(wal.contains({left, 1200}, {left, 1200}));
    EXPECT_EQ(wal.at({left, 1200}, 1000), (WalPoint{root, 1000})) << "the fork's byte belongs to the parent";
    EXPECT_EQ(wal.at({left, 1200}, 1001), (WalPoint{left, 1001}));
    const pg_ha::History history = wal.history({left, 1200});
    ASSERT_EQ(history.size(), 2u);
    EXPECT_EQ(raw(history[0].end), 1000u);
    EXPECT_EQ(raw(history[1].timeline), 2u);
}

} // namespace
