// SPDX-License-Identifier: PostgreSQL
#include "http/health.hpp"

#include "support.hpp"

#include <gtest/gtest.h>

namespace pg_ha {

namespace {

// Of these paths, those that the server says yes to.
std::string yes(const HttpView &view, const std::string &query = "") {
    std::string out;
    for (const char *path :
         {"/", "/primary", "/master", "/read-write", "/leader", "/standby-leader", "/replica", "/read-only", "/sync",
          "/quorum", "/async", "/read-only-sync", "/read-only-quorum", "/health", "/liveness", "/readiness"})
        if (health(*parse_target(path + query), view).value())
            out += (out.empty() ? "" : " ") + std::string(path);
    return out;
}

const std::string of_primary =
    "/ /primary /master /read-write /leader /read-only /read-only-sync /read-only-quorum /health /liveness /readiness";
const std::string of_standby = "/replica /read-only /quorum /read-only-quorum /health /liveness /readiness";

TEST(Health, OfAPrimary) {
    EXPECT_EQ(yes(primary_view()), of_primary);
}

TEST(Health, OfAStandbyOfWhichThePrimaryWaitsForAnyOne) {
    EXPECT_EQ(yes(standby_view()), of_standby);
}

TEST(Health, APrimaryWithoutALeaseIsNone) {
    HttpView view = primary_view();
    view.leads = false;
    EXPECT_EQ(yes(view), "/health /liveness");
}

TEST(Health, ThePrimaryWaitsForEveryStandbyOrForNone) {
    HttpView view = standby_view();
    view.write_quorum = 3;
    EXPECT_EQ(yes(view), "/replica /read-only /sync /read-only-sync /health /liveness /readiness");
    view.synchronous = false;
    EXPECT_EQ(yes(view), "/replica /read-only /async /health /liveness /readiness");
}

TEST(Health, AServerThatTakesNoReads) {
    HttpView view = standby_view();
    view.tags = {{"noloadbalance", "true"}};
    EXPECT_EQ(yes(view), "/health /liveness /readiness");
    view.tags = {{"noloadbalance", "false"}};
    EXPECT_EQ(yes(view), of_standby);
}

TEST(Health, ADelayedStandbyTakesOnlyTheReadsThatAskForIt) {
    HttpView view = standby_view();
    view.tags = {{"delayed", "true"}, {"rack", "b"}};
    EXPECT_EQ(yes(view), "/health /liveness");
    EXPECT_EQ(yes(view, "?tag_rack=b"), "/health /liveness");
    EXPECT_EQ(yes(view, "?tag_delayed=true"), of_standby);
    view.readable = false;
    EXPECT_EQ(yes(view, "?tag_delayed=true"), "/health /liveness");
}

TEST(Health, NobodyMayReadWhatWasPerhapsNeverCommitted) {
    HttpView view = standby_view();
    view.readable = false;
    EXPECT_EQ(yes(view), "/health /liveness");
}

TEST(Health, LagCountsWhatWasNotReplayed) {
    HttpView view = standby_view();
    view.members[1].replayed_lsn = 8976; // 1 kB behind
    EXPECT_EQ(yes(view, "?lag=1024"), "/replica /read-only /quorum /read-only-quorum /health /liveness /readiness");
    EXPECT_EQ(yes(view, "?lag=1kB"), of_standby);
    EXPECT_EQ(yes(view, "?lag=0.9+kB"), "/health /liveness");
    EXPECT_EQ(yes(view, "?lag=1023"), "/health /liveness");
    EXPECT_EQ(yes(view, "?lag=1023&mode=write"), "/health /liveness /readiness");
    EXPECT_EQ(yes(view), "/replica /read-only /quorum /read-only-quorum /health /liveness"); // lag_max is 1000
    EXPECT_EQ(yes(view, "?lag=much"), "/replica /read-only /quorum /read-only-quorum /health /liveness");
}

TEST(Health, LagThatIsOldNewsDoesNotCount) {
    HttpView view = standby_view();
    view.known = false;
    EXPECT_EQ(yes(view), "/replica /read-only /quorum /read-only-quorum /health /liveness");
    EXPECT_EQ(yes(view, "?lag=1GB"), "/health /liveness");
}

TEST(Health, TagsMustMatchButForThePrimary) {
    HttpView view = standby_view();
    view.tags = {{"rack", "a 1"}, {"fast", "true"}};
    EXPECT_EQ(yes(view, "?tag_rack=a%201&tag_fast=true"), of_standby);
    EXPECT_EQ(yes(view, "?tag_rack=a+2"), "/liveness /readiness");
    EXPECT_EQ(yes(view, "?tag_other=true"), "/liveness /readiness");
    EXPECT_TRUE(health(*parse_target("/primary?tag_other=1"), primary_view()).value());
    EXPECT_FALSE(health(*parse_target("/read-only?tag_other=1"), primary_view()).value());
}

TEST(Health, ReadinessCanRequireASpareVote) {
    for (HttpView view : {primary_view(), standby_view()}) {
        const auto is_ready = [&view] { return yes(view, "?spare_vote_above=3").ends_with("/readiness"); };
        set_text(view.members[2].liveness, "unreachable");
        EXPECT_TRUE(is_ready()); // each of three members has a pod
        view.members.push_back(member("oslo", 10000));
        view.members[3].voter = false;
        EXPECT_FALSE(is_ready());
        view.members.push_back(member("bern", 10000));
        view.members[3].voter = true;
        view.voters = 5;
        EXPECT_TRUE(is_ready());
        set_text(view.members[4].liveness, "unreachable");
        EXPECT_FALSE(is_ready());
        EXPECT_TRUE(yes(view).ends_with("/readiness"));
    }
}

TEST(Health, ReplicationState) {
    HttpView view = standby_view();
    EXPECT_EQ(yes(view, "?replication_state=streaming"), of_standby);
    view.members[1].streaming = false;
    EXPECT_EQ(yes(view, "?replication_state=streaming"), "/health /liveness");
    view.has_archive = true;
    EXPECT_EQ(yes(view, "?replication_state=in+archive%20recovery"),
              "/replica /read-only /quorum /read-only-quorum /health /liveness");
}

TEST(Health, AHangingWorkerIsNotAliveUnlessPaused) {
    HttpView view = standby_view();
    view.lives = false;
    EXPECT_FALSE(health(*parse_target("/liveness"), view).value());
    view.paused = true;
    EXPECT_TRUE(health(*parse_target("/liveness"), view).value());
}

TEST(Health, APrimaryThatKeepsItsRolePassesDespiteItsVerdict) {
    HttpView primary = primary_view();
    give_verdict(primary.members[0], false, "write_failed");
    EXPECT_EQ(yes(primary), of_primary);
}

TEST(Health, NoVerdictTakesTheLastUsableStandbyOut) {
    HttpView view = standby_view();
    for (MemberRow &member : view.members)
        give_verdict(member, false, "write_failed");
    EXPECT_EQ(yes(view), of_standby);
    give_verdict(view.members[0], true);
    EXPECT_EQ(yes(view), "/replica /quorum /health /liveness /readiness") << "the primary passes the other checks";
    give_verdict(view.members[1], false, "unreachable");
    EXPECT_EQ(yes(view), "/liveness") << "it is not usable";
}

TEST(Health, AStandbyThatCannotServeLeavesItsClientsToAnother) {
    HttpView standby = standby_view();
    give_verdict(standby.members[1], false, "write_failed");
    give_verdict(standby.members[2], true);
    EXPECT_EQ(yes(standby), "/liveness");
    standby.known = false;
    EXPECT_EQ(yes(standby), "/liveness") << "the last verdict counts";
}

TEST(Health, OnlyItsOwnAbilityToServeCounts) {
    HttpView view = standby_view();
    give_verdict(view.members[0], false, "postmaster_hangs");
    give_verdict(view.members[1], true, "disk_full");
    EXPECT_EQ(yes(view), of_standby);
}

TEST(Health, AHangingPostmasterIsNotAliveUnlessPaused) {
    HttpView view = standby_view();
    give_verdict(view.members[1], false, "postmaster_hangs,disk_full");
    EXPECT_EQ(yes(view), "");
    view.paused = true;
    EXPECT_EQ(yes(view), "/liveness");
}

TEST(Health, HealthzIsHealth) {
    HttpView view = standby_view();
    EXPECT_EQ(health(*parse_target("/healthz"), view), true);
    view.state = ServerState::starting;
    EXPECT_EQ(health(*parse_target("/healthz"), view), false);
}

TEST(Health, AServerThatStartsOrStops) {
    for (const ServerState state : {ServerState::starting, ServerState::stopping}) {
        HttpView view = standby_view();
        view.state = state;
        EXPECT_EQ(yes(view), "/liveness");
    }
}

TEST(Health, OtherPathsAreNoQuestions) {
    EXPECT_FALSE(health(*parse_target("/primary/x"), primary_view()).has_value());
}

} // namespace

} // namespace pg_ha
