// SPDX-License-Identifier: PostgreSQL
#include "http/metrics.hpp"

#include "support.hpp"

#include <gtest/gtest.h>

namespace pg_ha {

namespace {

void expect_line(const HttpView &view, const std::string &line) {
    const std::string text = metrics_text(view);
    EXPECT_NE(text.find("\n" + line + "\n"), std::string::npos) << line << "\nis not in\n"
                                                                << text;
}

TEST(Metrics, AreUtf8WhateverTheSettingsAre) {
    HttpView view = primary_view();
    view.tags = {{"scope", "Z\xFCrich or Zürich"}};
    expect_line(view, "patroni_primary{scope=\"Z\uFFFDrich or Zürich\",name=\"london\"} 1");
}

TEST(Metrics, OfBothBackupRepositories) {
    HttpView view = primary_view();
    view.backups.emplace().restorable_from = 1;
    view.backups->checks = {{"backup_age_seconds", 5, "", ""}};
    view.second_backups.emplace().restorable_from = 2;
    view.second_backups->checks = {{"second_backup_age_seconds", 5, "too old", ""}};
    expect_line(view, R"(pg_ha_backup_problem{scope="c1",name="london",check="backup_age_seconds"} 0
pg_ha_backup_problem{scope="c1",name="london",check="second_backup_age_seconds"} 1)");
    expect_line(view, R"(pg_ha_backup_restorable_from_timestamp_seconds{scope="c1",name="london"} 1)");
    expect_line(view, R"(pg_ha_second_backup_restorable_from_timestamp_seconds{scope="c1",name="london"} 2)");
}

TEST(Metrics, OfAPrimaryAndItsMembers) {
    HttpView view = primary_view();
    view.lease_left_ms = 1500;
    view.members[1].lag_bytes = 300;
    set_text(view.members[2].liveness, "unreachable");
    view.links = {{"paris", 250, 2}};
    view.kept_wal = {{"pg_ha_1", "rome", "holding", 5000, 10000}};
    view.rejoins = {{"rome", true, 40}};
    view.failovers = {{"silent", 2}};
    view.last_failover_ms = 1940;
    expect_line(view, R"(patroni_primary{scope="c1",name="london"} 1)");
    expect_line(view, R"(patroni_version{scope="c1",name="london"} 40000)");
    expect_line(view, R"(pg_ha_version{scope="c1",name="london"} 20000)");
    expect_line(view, R"(pg_ha_lease_left_seconds{scope="c1",name="london"} 1.5)");
    expect_line(view, R"(pg_ha_member_lag_bytes{scope="c1",name="london",member="paris"} 300)");
    expect_line(view, R"(pg_ha_member_alive{scope="c1",name="london",member="rome"} 0)");
    expect_line(view, R"(pg_ha_link_missed_heartbeats{scope="c1",name="london",member="paris"} 2)");
    expect_line(view,
                R"(pg_ha_kept_wal_bytes{scope="c1",name="london",slot="pg_ha_1",member="rome",state="holding"} 5000)");
    expect_line(view, R"(pg_ha_rejoin_ratio{scope="c1",name="london",member="rome",kind="clone"} 0.4)");
    expect_line(view, R"(pg_ha_failovers_total{scope="c1",name="london",cause="silent"} 2)");
    expect_line(view, R"(pg_ha_last_failover_seconds{scope="c1",name="london"} 1.94)");
}

TEST(Metrics, OfRoutedSessions) {
    HttpView view = primary_view();
    view.routed = {5, 0, {{"listen", 2}}};
    expect_line(view, R"(pg_ha_routed_sessions{scope="c1",name="london",port="write"} 5)");
    expect_line(view, R"(pg_ha_routed_sessions{scope="c1",name="london",port="read"} 0)");
    expect_line(view, R"(pg_ha_unmovable_sessions{scope="c1",name="london",reason="listen"} 2)");
}

// Alerts take what others say: a server that nobody hears holds itself to be alive.
TEST(Metrics, OfMembersSayOnlyWhatCanBeWrong) {
    HttpView view = standby_view();
    view.members[1].streaming = false;
    set_text(view.members[2].liveness, "unreachable");
    view.members.push_back(member("oslo", 0));
    set_text(view.members.back().kind, "witness");
    const std::string text = metrics_text(view);
    EXPECT_EQ(text.find("\npg_ha_member_alive{scope=\"c1\",name=\"paris\",member=\"paris\"}"), std::string::npos);
    expect_line(view, R"(pg_ha_member_alive{scope="c1",name="paris",member="london"} 1)");
    expect_line(view, R"(pg_ha_member_streaming{scope="c1",name="paris",member="paris"} 0)");
    for (const char *name : {"london", "rome", "oslo"})
        EXPECT_EQ(text.find("\npg_ha_member_streaming{scope=\"c1\",name=\"paris\",member=\"" + std::string(name)), std::string::npos)
            << name << " is the primary, lost, or a witness: it need not stream";
}

TEST(Metrics, OfVerdicts) {
    HttpView view = primary_view();
    view.failover_ms = 2500;
    give_verdict(view.members[0], true);
    give_verdict(view.members[1], false, "replay_stalled,replay_slow");
    view.members[1].promotion_ms = 12500;
    view.members[1].replay_lag_bytes = 7000;
    expect_line(view, R"(pg_ha_expected_failover_seconds{scope="c1",name="london"} 2.5)");
    expect_line(view, R"(pg_ha_member_can_serve{scope="c1",name="london",member="london"} 1)");
    expect_line(view, R"(pg_ha_member_can_serve{scope="c1",name="london",member="paris"} 0)");
    expect_line(view, R"(pg_ha_member_can_be_promoted{scope="c1",name="london",member="paris"} 0)");
    expect_line(view, R"(pg_ha_member_defect{scope="c1",name="london",member="paris",reason="replay_stalled"} 1)");
    expect_line(view, R"(pg_ha_member_defect{scope="c1",name="london",member="paris",reason="replay_slow"} 1)");
    expect_line(view, R"(pg_ha_member_promotion_seconds{scope="c1",name="london",member="paris"} 12.5)");
    expect_line(view, R"(pg_ha_member_replay_lag_bytes{scope="c1",name="london",member="paris"} 7000)");
    EXPECT_EQ(metrics_text(view).find(R"(can_be_promoted{scope="c1",name="london",member="london")"), std::string::npos);
    view.known = false;
    EXPECT_EQ(metrics_text(view).find("\npg_ha_member_defect{"), std::string::npos);
    EXPECT_EQ(metrics_text(view).find("\npg_ha_expected_failover_seconds{"), std::string::npos);
}

TEST(Metrics, WhatIsNotKnownIsLeftOut) {
    const std::string text = metrics_text(standby_view());
    EXPECT_EQ(text.find("\npg_ha_member_can_serve{"), std::string::npos);
    EXPECT_EQ(text.find("\npg_ha_expected_failover_seconds{"), std::string::npos);
    EXPECT_EQ(text.find("\npg_ha_member_lag_bytes{"), std::string::npos);
    EXPECT_EQ(text.find("\npg_ha_unarchived_wal_bytes{"), std::string::npos);
}

TEST(Metrics, OfAServerThatKnowsNothingOfItsCluster) {
    HttpView view = standby_view();
    view.known = false;
    view.primary_name = "";
    const std::string text = metrics_text(view);
    EXPECT_EQ(text.find("\npatroni_cluster_unlocked{"), std::string::npos);
    EXPECT_EQ(text.find("\npatroni_dcs_last_seen{"), std::string::npos);
    EXPECT_EQ(text.find("\npg_ha_member_alive{"), std::string::npos) << "old news would hide from alerts what others see";
    view.cluster_id = "";
    EXPECT_EQ(metrics_text(view), "") << "alerts would take it for a cluster without a primary";
}

TEST(Metrics, LabelsAreQuoted) {
    HttpView view = standby_view();
    view.tags = {{"scope", "a\"b\\c"}};
    expect_line(view, R"(patroni_replica{scope="a\"b\\c",name="paris"} 1)");
}

} // namespace

} // namespace pg_ha
