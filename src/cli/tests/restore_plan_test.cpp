// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/restore_plan.hpp"

#include "catalog_fixture.hpp"
#include "cli/backup/span.hpp"

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

constexpr std::int64_t latest = -1;

class RestorePlanTest : public CatalogTest {
protected:
    RestorePlan plan(const RestoreGoal &goal) { return choose_plan(goal, catalog); }

    // "BACKUP TIMELINE", or the refusal.
    std::string choice(std::int64_t time, RestoreGoal goal = {}) {
        goal.time = {time * one_second, time == latest};
        try {
            const RestorePlan chosen = plan(goal);
            return chosen.backup.label + " " + std::to_string(chosen.lineage.timeline);
        } catch (const NotArchivedYet &) {
            return "not archived";
        } catch (const Failure &failure) {
            return failure.what();
        }
    }
};

} // namespace

TEST_F(RestorePlanTest, TakesTheNewestBackupBeforeTheTime) {
    EXPECT_TRUE(choice(150).ends_with("is before the end of the oldest backup"));
    EXPECT_EQ(choice(151), "first 1");
    EXPECT_EQ(choice(550), "first 1");
    EXPECT_EQ(choice(551), "second 1");
    EXPECT_EQ(choice(902), "not archived");
    EXPECT_EQ(choice(902, {.point = RestorePoint{"p", 1, 0x9000100}}), "second 1");
    EXPECT_EQ(plan({.time = TargetTime{2000 * one_second, true}}).last_segment, 9U);
}

TEST_F(RestorePlanTest, FollowsFailoversAndSkipsTheBackupOfADeposedPrimary) {
    add_timeline(3, "1\t0/5800000\tno recovery target specified\n");
    add_segments(3, 5, 12, 560);
    segments(1).erase(segments(1).find(7), segments(1).end());
    EXPECT_EQ(choice(400), "first 3");
    EXPECT_EQ(choice(700), "first 3");
    EXPECT_EQ(choice(590, {.chosen_timeline = 1}), "second 1");
    EXPECT_EQ(choice(700, {.chosen_timeline = 7}), "the archive has no timeline 7");
}

TEST_F(RestorePlanTest, AsksIfTheStanzaContinuesInAnotherVersion) {
    catalog.info.postgres_major = 15;
    catalog.info.continuing_major = 17;
    EXPECT_TRUE(choice(latest).starts_with("the stanza continues with PostgreSQL 17"));
    EXPECT_EQ(choice(902), choice(latest));
    EXPECT_EQ(choice(700), "second 1");
    EXPECT_EQ(choice(latest, {.overrides = {.major_version = 15}}), "second 1");
    EXPECT_EQ(choice(latest, {.chosen_timeline = 1}), "second 1"); // as the rollback of an upgrade asks
}

TEST_F(RestorePlanTest, AsksIfATestCopyHasArchived) {
    add_timeline(2, "1\t0/3800000\tbefore 2026-12-27 14:05:00+00\n\n");
    add_segments(2, 3, 3, 810);
    EXPECT_TRUE(choice(850).starts_with("the archive has two histories"));
    add_segments(2, 4, 4, 950);
    EXPECT_EQ(choice(850, {.cluster_timeline = 1}), "second 1");
}

TEST_F(RestorePlanTest, FindsATimeThatARestoreHasAbandoned) {
    add_timeline(2, "1\t0/A000100\tno recovery target specified\n");
    add_segments(2, 10, 11, 1000);
    add_timeline(3, "1\t0/3800000\tany text\n\n# pg_ha:restore\n");
    add_segments(3, 3, 4, 1600);
    EXPECT_EQ(choice(1050), "second 2");
    EXPECT_EQ(choice(1400), "second 2");
    EXPECT_EQ(choice(1650), "first 3");
}

TEST_F(RestorePlanTest, ABackupShowsThatARestoredClusterWasInUse) {
    add_timeline(2, "1\t0/3800000\tbefore 2026-12-27 14:05:00+00\n\n# pg_ha:restore\n");
    add_segments(2, 3, 6, 9000);
    add_backup("third", 2, 5, 1700);
    EXPECT_EQ(choice(800), "second 1");
    EXPECT_EQ(choice(1800), "third 2");
}

TEST_F(RestorePlanTest, NamesATimelineThatAnotherToolHasAbandoned) {
    const auto rival = [&](std::int64_t time) { return plan({.time = TargetTime{time * one_second}}).rival_timeline; };
    add_timeline(2, "1\t0/3800000\tbefore 2026-12-27 14:05:00+00\n\n");
    add_segments(2, 3, 4, 1600);
    EXPECT_EQ(choice(800), "first 2");
    EXPECT_EQ(rival(800), 1U);
    EXPECT_EQ(rival(160), 0U);
    EXPECT_EQ(rival(1650), 0U);
    std::erase_if(segments(1), [](const auto &segment) { return segment.first >= 3; });
    EXPECT_EQ(rival(800), 0U) << "a failover that has abandoned no archived WAL";
}

TEST_F(RestorePlanTest, LeavesAnAncestorWhereARecoveryHasStopped) {
    const Lineage lineage{3, parse_history("1\t0/8000100\tfailover\n2\t0/3800000\trestore\n")};
    EXPECT_EQ(lineage.timeline_of(2, catalog.archive.segment_bytes), 1U);
    EXPECT_EQ(lineage.timeline_of(5, catalog.archive.segment_bytes), 3U);
    EXPECT_FALSE(lineage.contains(1, 0x6000100));
}

TEST_F(RestorePlanTest, LatestDoesNotDependOnThisHostsClock) {
    EXPECT_GT(plan({.time = TargetTime{600 * one_second, true}}).time, 900 * one_second);
}

TEST_F(RestorePlanTest, RefusesOnlyAGapThatIsInTheWay) {
    const RestoreGoal test{.point = RestorePoint{"p", 1, 0x9000100}};
    EXPECT_EQ(plan(test).older_gap, "");
    segments(1).erase(4);
    EXPECT_EQ(choice(250), "first 1");
    EXPECT_EQ(choice(520), "WAL file 000000010000000000000004 is missing from the archive");
    EXPECT_EQ(choice(800), "second 1");
    EXPECT_EQ(plan(test).older_gap, "000000010000000000000004");
    segments(1).erase(8);
    EXPECT_THROW(plan(test), Failure);
}

TEST_F(RestorePlanTest, AsksIfARestoredClusterHasRunBesideTheOriginal) {
    add_restore(10, 650);
    EXPECT_TRUE(choice(latest).starts_with("the archive has two histories"));
    EXPECT_EQ(choice(600), "second 1");
    EXPECT_EQ(choice(latest, {.chosen_timeline = 10}), "first 10");
    add_restore(10, 901);
    EXPECT_EQ(choice(latest), "first 10");
}

TEST_F(RestorePlanTest, DoesNotReplaceLostWalOfARestoredClusterByTheAbandonedTimeline) {
    add_restore(10, 1000);
    segments(10).erase(3);
    EXPECT_EQ(choice(1050), "WAL file 0000000A0000000000000003 is missing from the archive");
    EXPECT_EQ(choice(850), "second 1");
}

TEST_F(RestorePlanTest, FallsBackToAnOlderBackupUnlessOneIsNamed) {
    EXPECT_EQ(choice(latest, {.overrides = {"first"}}), "first 1");
    defects["second"] = "lost";
    EXPECT_EQ(choice(latest), "first 1");
    EXPECT_EQ(choice(latest, {.overrides = {"second"}}), "second 1");
    EXPECT_THROW(plan({.point = RestorePoint{"p", 1, 0x9000100}}), Failure) << "a restore test";
    defects.clear();
    catalog.info.backups[1].has_page_errors = true;
    EXPECT_EQ(choice(latest), "first 1");
    segments(1).erase(4);
    EXPECT_EQ(choice(latest), "second 1");
}

TEST_F(RestorePlanTest, OnlyTheArchiveSaysThatATimeIsInTheFuture) {
    const RestorePoint point{"p", 1, 0x9000100};
    EXPECT_NO_THROW(plan({.time = TargetTime{840 * one_second, false, true}, .point = point}));
    EXPECT_THROW(plan({.time = TargetTime{960 * one_second, false, true}, .point = point}), Failure);
    EXPECT_TRUE(parse_target_time("2200-01-01 12:00Z", current_instant()).is_future);
}

TEST_F(RestorePlanTest, TheSpanBeginsAfterTheLastGapAndSkipsAbandonedBackups) {
    add_timeline(2, "1\t0/5000040\tfailover\n");
    add_segments(2, 5, 7, 1000);
    add_backup("third", 2, 7, 1150);
    EXPECT_EQ(restorable_span(catalog, 2, 8).backups.size(), 2U);
    EXPECT_EQ(restorable_span(catalog, 2, 8).since, 151);
    EXPECT_EQ(restorable_span(catalog, 2, 9).backups.size(), 0U);
    segments(2).erase(5);
    EXPECT_EQ(restorable_span(catalog, 2, 8).since, 1151);
}

TEST_F(RestorePlanTest, TheSpanNeedsTheTimelineThatARestoreHasAbandoned) {
    add_restore(10, 1000);
    EXPECT_EQ(restorable_span(catalog, 10, 7).since, 151);
    segments(1).erase(4);
    EXPECT_EQ(restorable_span(catalog, 10, 7).since, 551);
    segments(1).erase(8);
    EXPECT_EQ(restorable_span(catalog, 10, 7).since, 1001);
}

TEST_F(RestorePlanTest, NeedsDiskSpace) {
    RestorePlan chosen = plan({.time = TargetTime{600 * one_second}});
    EXPECT_NO_THROW(check_disk_space(chosen, "/tmp/missing/directory", "", 1ULL << 30U));
    chosen.backup.database_bytes = 1ULL << 60U;
    EXPECT_THROW(check_disk_space(chosen, "/tmp/missing/directory", "", 1ULL << 30U), NoDiskSpace);
}
