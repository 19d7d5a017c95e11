// SPDX-License-Identifier: PostgreSQL
#include "support.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace pg_ha {

namespace {

using Json = nlohmann::json;

HttpReply get(const HttpView &view, const std::string &target, HttpMethod method = HttpMethod::get) {
    FixedSource source(view);
    return answer(method, target, source);
}

Json document(const HttpView &view, const std::string &target) {
    return Json::parse(get(view, target).whole_body());
}

TEST(Answer, StatusAloneOrWithADocument) {
    EXPECT_EQ(get(primary_view(), "/primary").status, 200u);
    EXPECT_EQ(Json::parse(get(primary_view(), "/primary").body)["role"], "primary");
    EXPECT_EQ(get(standby_view(), "/primary").status, 503u);
    for (const HttpMethod method : {HttpMethod::head, HttpMethod::options}) {
        EXPECT_EQ(get(primary_view(), "/primary", method).status, 200u);
        EXPECT_EQ(get(standby_view(), "/primary", method).status, 503u);
        EXPECT_EQ(get(primary_view(), "/primary", method).body, "");
        EXPECT_EQ(get(primary_view(), "/cluster", method).body, "");
    }
}

TEST(Answer, WhatCannotBeAnswered) {
    EXPECT_EQ(get(primary_view(), "/failsafe").status, 404u);
    EXPECT_EQ(get(primary_view(), "/primary?a=%").status, 400u);
    EXPECT_EQ(get(primary_view(), "/switchover", HttpMethod::other).status, 405u);
}

TEST(Answer, StatusOfAPrimary) {
    const Json json = document(primary_view(), "/patroni");
    EXPECT_EQ(json["state"], "running");
    EXPECT_EQ(json["postmaster_start_time"], "1970-01-01 00:00:00.000000+00:00");
    EXPECT_EQ(json["xlog"]["location"], 10000);
    EXPECT_EQ(json["timeline"], 3);
    EXPECT_EQ(json["replication"].size(), 2u);
    EXPECT_EQ(json["replication"][0]["application_name"], "paris");
    EXPECT_EQ(json["replication"][0]["sync_state"], "quorum");
    EXPECT_EQ(json["patroni"]["scope"], "c1");
    EXPECT_FALSE(json.contains("pause") || json.contains("cluster_unlocked") || json.contains("pending_restart") || json.contains("tags"));
}

TEST(Answer, StatusOfAStandby) {
    HttpView view = standby_view();
    view.paused = view.pending_restart = true;
    view.primary_name = "";
    view.tags = {{"scope", "orders"}, {"nofailover", "true"}, {"n", "-5"}};
    view.reason = "bytes that are no text: \xff";
    const Json json = document(view, "/patroni");
    EXPECT_EQ(json["role"], "replica");
    EXPECT_EQ(json["xlog"]["replayed_location"], 10000);
    EXPECT_EQ(json["xlog"]["replayed_timestamp"], nullptr);
    EXPECT_EQ(json["replication_state"], "streaming");
    EXPECT_TRUE(json["quorum_standby"] && json["pause"] && json["cluster_unlocked"] && json["pending_restart"]);
    EXPECT_EQ(json["tags"], (Json{{"scope", "orders"}, {"nofailover", true}, {"n", -5}}));
    EXPECT_EQ(json["patroni"]["scope"], "orders");
}

TEST(Answer, DocumentsCarryTheVerdict) {
    HttpView view = standby_view();
    view.failover_ms = 2500;
    give_verdict(view.members[1], true, "replay_paused");
    view.members[1].can_be_promoted = true;
    set_text(view.members[1].defect_detail, "has paused replay");
    view.members[1].promotion_ms = 300;
    view.members[2].replay_lag_bytes = 9000;
    view.members[1].replay_lag_bytes = 7000;
    const Json verdict = Json::parse(R"({"can_serve": true, "can_be_promoted": true, "reasons": ["replay_paused"],
                                         "detail": "has paused replay", "promotion_ms": 300})");
    EXPECT_EQ(document(view, "/replica")["pg_ha"]["verdict"], verdict);
    const Json overview = document(view, "/pg_ha");
    EXPECT_EQ(overview["expected_failover_ms"], 2500);
    EXPECT_EQ(overview["members"][1]["verdict"], verdict);
    EXPECT_EQ(overview["members"][1]["replay_lag_bytes"], 7000);
    EXPECT_EQ(overview["members"][2]["verdict"], nullptr);
    EXPECT_EQ(overview["members"][2]["replay_lag_bytes"], -1);
    view.known = false;
    EXPECT_EQ(document(view, "/pg_ha")["members"][1]["verdict"], nullptr);
    EXPECT_EQ(document(view, "/pg_ha")["expected_failover_ms"], -1);
}

TEST(Answer, AnUnreachableStandbyDoesNotStream) {
    HttpView view = primary_view();
    set_text(view.members[2].liveness, "unreachable");
    EXPECT_EQ(document(view, "/patroni")["replication"].size(), 1u);
}

TEST(Answer, TheClusterShowsTheOwnPendingRestart) {
    HttpView view = standby_view();
    view.pending_restart = true;
    const Json members = document(view, "/cluster")["members"];
    EXPECT_FALSE(members[0].contains("pending_restart"));
    EXPECT_EQ(members[1]["pending_restart"], true);
}

TEST(Answer, TheCluster) {
    HttpView view = standby_view();
    view.members[0].http_port = 8008;
    view.members[1].replayed_lsn = 9000;
    view.members[1].lag_bytes = view.members[2].lag_bytes = 0;
    view.members[1].replay_lag_bytes = 1000;
    set_text(view.members[2].liveness, "unreachable");
    view.members.push_back(member("tiebreak", 0));
    set_text(view.members.back().kind, "witness");
    const Json json = document(view, "/cluster");
    ASSERT_EQ(json["members"].size(), 3u);
    const Json &primary = json["members"][0], &standby = json["members"][1];
    EXPECT_EQ(primary["role"], "leader");
    EXPECT_EQ(primary["api_url"], "http://london.example:8008/patroni");
    EXPECT_FALSE(primary.contains("lag"));
    EXPECT_EQ(standby["role"], "quorum_standby");
    EXPECT_EQ(standby["state"], "streaming");
    EXPECT_EQ(standby["replay_lag"], 1000);
    EXPECT_EQ(standby["lag"], 0);
    EXPECT_EQ(standby["lsn"], "0/2710");
    EXPECT_EQ(json["members"][2]["state"], "stopped");
    EXPECT_EQ(json["members"][2]["lag"], "unknown");
    view.https = true;
    EXPECT_EQ(document(view, "/cluster")["members"][0]["api_url"], "https://london.example:8008/patroni");
}

TEST(Answer, TheOverviewAndItsPage) {
    HttpView view = standby_view();
    view.links = {{"rome", 250, 3}};
    const Json json = document(view, "/pg_ha");
    EXPECT_EQ(json["primary"], "london");
    EXPECT_EQ(json["members"][2]["missed"], 3);
    EXPECT_FALSE(json["members"][0].contains("missed"));
    EXPECT_EQ(json["events"][0]["reason"], "elected");
    view.checks = {{"commit_wait_seconds", 0.25, "", ""}};
    EXPECT_FALSE(document(view, "/pg_ha").contains("commit_wait_ms")) << "a standby does not know";
    view.in_recovery = false;
    EXPECT_EQ(document(view, "/pg_ha")["commit_wait_ms"], 250);
    view.confirmed_commits = 4;
    EXPECT_EQ(document(view, "/pg_ha")["confirmed_commits"], 4);
    const HttpReply page = get(view, "/ui");
    EXPECT_EQ(page.status, 200u);
    EXPECT_EQ(page.whole_body().find("://"), std::string::npos) << "the page loads nothing from elsewhere";
    EXPECT_NE(page.whole_body().find("default-src 'none'; script-src 'self'; style-src 'self';"), std::string::npos);
    for (const auto &[path, type] : {std::pair{"/ui/main.js", "text/javascript"}, {"/ui/dygraph.min.js", "text/javascript"}, {"/ui/page.css", "text/css"}})
        EXPECT_TRUE(get(view, path).type.starts_with(type) && !get(view, path).whole_body().empty()) << path;
    EXPECT_EQ(get(view, "/ui/../events").status, 404u);
}

// Its node worker hangs, or there is none.  Who asks several addresses, as check_patroni does, goes on to the next if nothing comes.
TEST(Answer, WhoDoesNotKnowTheClusterLeavesItToOthers) {
    HttpView view = standby_view();
    view.known = false;
    view.primary_name = "";
    for (const char *path : {"/cluster", "/config", "/history"})
        EXPECT_EQ(get(view, path).status, 0u) << path;
    EXPECT_FALSE(document(view, "/patroni").contains("cluster_unlocked"));
    const Json json = document(view, "/pg_ha");
    EXPECT_FALSE(json["known"] || json["quorum"] || json["failover_possible"]) << json;
    EXPECT_TRUE(document(standby_view(), "/pg_ha")["known"]);
}

TEST(Answer, TheHistory) {
    EXPECT_EQ(document(standby_view(), "/history"), Json::parse(R"([[1, 67108960, "no recovery target specified"],
                              [2, 83886176, "x", "1970-01-02T00:00:00.500000+00:00", "london"]])"));
}

} // namespace

} // namespace pg_ha
