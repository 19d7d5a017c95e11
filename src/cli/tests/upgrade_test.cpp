// SPDX-License-Identifier: PostgreSQL
//
// Which paths a major upgrade renames, which members it may leave out, and which downtime it expects.
#include "cli/upgrade/cluster_check.hpp"
#include "cli/upgrade/debian_move.hpp"
#include "cli/upgrade/downtime.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

TEST(Upgrade, RenamesOnlyThePathsThatMove) {
    const LocalServer from = {"/var/lib/postgresql/15/main", "", "15/main"};
    const LocalServer to = {"/var/lib/postgresql/17/main", "", "17/main"};
    for (const std::string text :
         {"'/var/lib/postgresql/15/main'", "passfile=/var/lib/postgresql/15/main.pg_ha/x", "/etc/postgresql/15/main",
          "'/run/postgresql/15-main.pid'", "cluster_name = '15/main'"})
        EXPECT_EQ(with_paths_of(text, from, to), std::string(text).replace(text.find("15"), 2, "17"));
    for (const char *text : {"/var/lib/postgresql/15/main2", "/var/lib/postgresql/15/main.archive/%f", "/srv/15/main",
                             "/etc/default/pg_ha_router@15-main"})
        EXPECT_EQ(with_paths_of(text, from, to), text);
}

TEST(Upgrade, JobsShortenTheDowntimeDownToTheLargestDatabase) {
    const TrialTimes times = {.dumps = {1, 1, 1, 1}, .restores = {2, 10, 2, 2}};
    EXPECT_EQ(times.expected_downtime(1), 4 + 16);
    EXPECT_EQ(times.expected_downtime(2), 2 + 10);
    EXPECT_EQ(times.expected_downtime(8), 1 + 10);
}

TEST(Upgrade, LeavesOutNoMajority) {
    Configuration cluster;
    for (const char *name : {"a", "b", "c"})
        cluster.members.push_back({NodeId::none, name, MemberKind::data, true, {}, {}});
    EXPECT_NO_THROW(check_left_out(cluster, {"a", "b"}));
    EXPECT_THROW(check_left_out(cluster, {"a"}), Failure);
    cluster.members[2].kind = MemberKind::witness;
    EXPECT_THROW(check_left_out(cluster, {"a"}), Failure);
    cluster.members[1].kind = MemberKind::witness;
    EXPECT_NO_THROW(check_left_out(cluster, {"a"}));
}

} // namespace
} // namespace pg_ha::cli
