// SPDX-License-Identifier: PostgreSQL
//
// Whether a cluster is called healthy.  What could not be read never is.
#include "cli/doctor/checkup.hpp"
#include "cli/member/clone_source.hpp"
#include "cli/cluster/rolling.hpp"
#include "cli/cluster/status.hpp"
#include "core/fitness.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

using Cell = std::optional<std::string>;

View healthy() {
    View view;
    view.asked = "db2";
    view.cluster = Answer({"primary_name", "quorum", "failover_possible", "failover_reason", "lease_left", "term"},
                          {{Cell("db1"), Cell("t"), Cell("t"), std::nullopt, std::nullopt, Cell("4")}});
    view.members = Answer({"name", "kind", "role", "liveness", "is_primary", "streaming", "voter", "reason", "rejoin_percent"},
                          {{Cell("db1"), Cell("data"), Cell("primary"), Cell("alive"), Cell("t"), Cell("f"), Cell("t"), Cell(""), {}},
                           {Cell("db2"), Cell("data"), Cell("standby"), Cell("alive"), Cell("f"), Cell("t"), Cell("t"), Cell(""), Cell("40")},
                           {Cell("w"), Cell("witness"), Cell("standby"), Cell("alive"), Cell("f"), Cell("f"), Cell("t"), Cell(""), {}}});
    return view;
}

// The same with one cell changed.
Answer with(const Answer &answer, std::size_t changed, const std::string &column, Cell value) {
    std::vector<std::vector<Cell>> rows;
    for (std::size_t row = 0; row < answer.rows(); row++) {
        rows.emplace_back();
        for (const std::string &name : answer.columns())
            rows.back().push_back(row == changed && name == column ? value : answer.get(row, name));
    }
    return Answer(answer.columns(), rows);
}

ExitStatus member_with(std::size_t row, const std::string &column, Cell value) {
    View view = healthy();
    view.members = with(view.members, row, column, value);
    return judge(view).status;
}
ExitStatus cluster_with(const std::string &column, Cell value) {
    View view = healthy();
    view.cluster = with(view.cluster, 0, column, value);
    return judge(view).status;
}

// db2 has these defects.
View with_defects(const std::string &codes, const char *can_serve, const char *can_be_promoted) {
    View view = healthy();
    view.verdicts.rows = Answer({"name", "can_serve", "can_be_promoted", "codes", "detail", "promotion_time", "replay_lag_bytes", "failover_seconds"},
                                {{"db1", "t", "f", "", {}, {}, "0", "2.34"},
                                 {"db2", can_serve, can_be_promoted, codes, "is ill", "00:00:01", "20480", "2.34"},
                                 {"w", {}, {}, {}, {}, {}, {}, "2.34"}});
    return view;
}

// The status text with each run of blanks as one.
std::string shown(const View &view) {
    std::string text = format_status(view, judge(view));
    text.erase(std::unique(text.begin(), text.end(), [](char a, char b) { return a == ' ' && b == ' '; }), text.end());
    return text;
}

// Just after a failover from db1 to db2.
View after_failover(const char *old_liveness) {
    View view = healthy();
    view.members = Answer({"name", "role", "liveness", "is_primary", "term", "reason", "reason_codes"},
                          {{"db1", "deposed", old_liveness, "f", "9", "open for writes on timeline 9", "{}"},
                           {"db2", "primary", "alive", "t", "10", "open for writes on timeline 10", "{}"}});
    return view;
}

} // namespace

TEST(Judge, AnyDefectDegrades) {
    using Problems = std::vector<std::string>;
    EXPECT_EQ(judge(with_defects("", "t", "t")).status, exit_done);
    EXPECT_EQ(judge(with_defects("replay_paused", "t", "t")).status, exit_failed);
    EXPECT_EQ(judge(with_defects("replay_paused", "t", "t")).problems, Problems{"db2 is ill (replay_paused)"});
    EXPECT_EQ(judge(with_defects("disk_full", "t", "f")).problems, Problems{"db2 is ill (disk_full); it is unfit for promotion"});
    EXPECT_EQ(obstacle_in(with_defects("disk_hangs,disk_full", "f", "f")),
              "db2 is ill (disk_hangs,disk_full); it cannot serve clients and is unfit for promotion");
}

TEST(Judge, ADifferenceDegradesButAllowsTheRestartThatFixesIt) {
    EXPECT_EQ(judge(with_defects("config_differs", "t", "t")).status, exit_failed);
    EXPECT_EQ(obstacle_in(with_defects("config_differs", "t", "t")), "");
    EXPECT_NE(obstacle_in(with_defects("cannot_log_in,config_differs", "t", "t")), "");
}

TEST(Judge, AWinnerIsNoPrimaryUntilItIsPromoted) {
    View view = healthy();
    view.members = with(view.members, 0, "role", "promoting");
    EXPECT_EQ(judge(view).status, exit_no_primary);
    EXPECT_TRUE(shown(view).starts_with("no primary: term 4")) << shown(view);
    EXPECT_EQ(judge(view).problems.at(0), "db1 is elected, but its promotion is not complete");
    EXPECT_EQ(member_with(0, "role", "deposed"), exit_no_primary);
}

TEST(FormatStatus, ShowsReplayLagAndFailoverTime) {
    const std::string text = shown(with_defects("", "t", "t"));
    EXPECT_NE(text.find("\n expected failover time: 2.3 s\n"), std::string::npos) << text;
    EXPECT_NE(text.find("\ndb1 primary alive voter\ndb2 standby alive voter yes 20 kB\n"), std::string::npos) << text;
}

TEST(FormatStatus, NeverShowsTwoPrimaries) {
    const std::string text = shown(after_failover("alive"));
    EXPECT_NE(text.find("\ndb1 deposed alive"), std::string::npos) << text;
    EXPECT_NE(text.find("\ndb2 primary alive"), std::string::npos) << text;
    EXPECT_NE(text.find("db1: last known: open for writes on timeline 9\n db2: open for writes"), std::string::npos) << text;
}

TEST(FormatStatus, AMemberThatIsNotAliveHasNoCurrentRole) {
    View view = after_failover("unreachable");
    EXPECT_NE(shown(view).find("\ndb1 unknown unreachable"), std::string::npos) << shown(view);
    EXPECT_NE(shown(view).find("db1: last known: open for writes"), std::string::npos) << shown(view);
    view.members = with(with(view.members, 0, "reason", "is being rewound"), 0, "reason_codes", "{rewinding}");
    EXPECT_NE(shown(view).find("db1: is being rewound"), std::string::npos) << shown(view);
}

TEST(FormatStatus, CountsInTheSingular) {
    View view = healthy();
    view.cluster = Answer({"term", "voters", "members", "write_quorum", "sync_set"}, {{"1", "1", "1", "0", {}}});
    EXPECT_TRUE(shown(view).starts_with("no primary: term 1, 1 voter, 1 member (asked db2)\n")) << shown(view);
}

TEST(Doctor, HasAHintForEachDefect) {
    int known = 0;
    for (pg_ha::Fitness fitness{.defects = 1}; pg_ha::defect_codes(fitness) != "other"; fitness.defects <<= 1, known++)
        EXPECT_NE(hint_for_defect(pg_ha::defect_codes(fitness)), hint_for_defect("other")) << pg_ha::defect_codes(fitness);
    EXPECT_GE(known, 15);
    Report report;
    check_verdicts(with_defects("disk_full,replay_paused", "t", "f").verdicts, report);
    ASSERT_EQ(report.findings().size(), 2u);
    EXPECT_EQ(report.findings()[0].where, "db2");
    EXPECT_EQ(report.findings()[0].cure, hint_for_defect("disk_full"));
    EXPECT_EQ(report.findings()[1].text, "also has the defect replay_paused");
}

TEST(Judge, Healthy) {
    EXPECT_EQ(judge(healthy()).status, exit_done);
    EXPECT_TRUE(judge(healthy()).problems.empty());
}

TEST(Judge, Degraded) {
    EXPECT_EQ(member_with(1, "liveness", "suspect"), exit_failed);
    EXPECT_EQ(member_with(1, "liveness", std::nullopt), exit_failed);
    EXPECT_EQ(member_with(1, "streaming", "f"), exit_failed);
    EXPECT_EQ(member_with(2, "liveness", "unreachable"), exit_failed) << "the witness";
    EXPECT_EQ(cluster_with("failover_possible", "f"), exit_failed);
    EXPECT_EQ(cluster_with("failover_possible", std::nullopt), exit_failed);
}

TEST(Judge, NoPrimary) {
    EXPECT_EQ(member_with(0, "is_primary", "f"), exit_no_primary);
    EXPECT_EQ(member_with(0, "liveness", "unreachable"), exit_no_primary);
    EXPECT_EQ(cluster_with("quorum", "f"), exit_no_primary);
    EXPECT_EQ(cluster_with("lease_left", "00:00:00"), exit_no_primary);
    View empty;
    EXPECT_EQ(judge(empty).status, exit_no_primary) << "nothing was read";
}

TEST(FormatStatus, ShowsWhatItDoesNotKnow) {
    const std::string text = format_status(healthy(), judge(healthy()));
    EXPECT_TRUE(text.starts_with("healthy: primary db1, term 4")) << text;
    EXPECT_NE(text.find("db2: rejoin_percent 40"), std::string::npos) << "columns of a newer server";
}

TEST(MembersOf, ReadsTheView) {
    const Answer answer({"name", "kind", "is_primary", "streaming", "liveness", "peer_host", "peer_port", "postgres_host", "postgres_port"},
                        {{Cell("db1"), Cell("data"), Cell("t"), Cell("f"), Cell("alive"), Cell("h"), Cell("7432"), Cell("h"), Cell("5432")},
                         {Cell("w"), Cell("witness"), Cell("f"), Cell("f"), Cell("unreachable"), Cell("v"), Cell("7433"), {}, {}}});
    const auto members = members_of(answer);
    ASSERT_EQ(members.size(), 2u);
    EXPECT_TRUE(members[0].data && members[0].primary && !members[0].gone);
    EXPECT_EQ(members[0].postgres, (pg_ha::Endpoint{"h", 5432}));
    EXPECT_TRUE(!members[1].data && members[1].gone);
}

TEST(Status, GivesNoAdviceThatDisturbsAnUnfinishedCommand) {
    View view = healthy();
    view.cluster = Answer({"quorum", "paused", "failover_possible", "failover_reason"}, {{"f", "t", "f", "run SELECT ha_resume()"}});
    for (const char *advice : {"ha_resume()", "Start the missing voters", "finish the upgrade"})
        EXPECT_NE(shown(view).find(advice), std::string::npos) << advice;
    view.unfinished = {{"the upgrade is unfinished", "Repeat it."}};
    for (const char *advice : {"ha_resume()", "Start the missing voters"})
        EXPECT_EQ(shown(view).find(advice), std::string::npos) << advice;
}

TEST(Status, ShowsTheVerdictOfTheServer) {
    using Problems = std::vector<std::string>;
    View view = healthy();
    view.cluster = Answer({"health", "failover_reason", "json"},
                          {{"degraded", "run SELECT ha_resume()",
                            R"j({"problems": ["db1 accepts no writes", "a failover is not possible: run SELECT ha_resume()"]})j"}});
    EXPECT_EQ(judge(view).status, exit_failed) << "although the other columns show no quorum";
    view.unfinished = {{"the upgrade is unfinished", "Repeat it."}};
    EXPECT_EQ(judge(view).problems, (Problems{"the upgrade is unfinished. Repeat it.", "db1 accepts no writes",
                                              "a failover is not possible: finish that command first"}));
}
