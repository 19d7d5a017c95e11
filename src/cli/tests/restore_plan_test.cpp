// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/restore_plan.hpp"

#include <gtest/gtest.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

// Times are in seconds, and segment N of timeline 1 is archived at 100 N.
class RestorePlanTest : public testing::Test {
protected:
    RestorePlanTest() {
        archive.segment_bytes = 1U << 24U;
        add_segments(1, 1, 9, 100);
        add_backup("first", 1, 2, 150);
        add_backup("second", 1, 6, 550);
    }

    void add_segments(std::uint32_t timeline, std::uint64_t first, std::uint64_t last, std::int64_t time) {
        for (std::uint64_t segment = first; segment <= last; segment++, time += 100)
            archive.timelines[timeline].segments[segment] = time;
    }

    void add_backup(const std::string &label, std::uint32_t timeline, unsigned segment, std::int64_t stop) {
        Backup &backup = info.backups.emplace_back();
        backup.label = label;
        backup.timeline = timeline;
        backup.stop = stop;
        backup.start_lsn = "0/" + std::to_string(segment) + "000028";
        backup.stop_lsn = "0/" + std::to_string(segment) + "000100";
    }

    void add_timeline(std::uint32_t timeline, std::int64_t time, const std::string &history) {
        archive.timelines[timeline].history_time = time;
        histories[timeline] = history;
    }

    RestorePlan plan(const RestoreGoal &goal) {
        return choose_plan(goal, info, archive, [&](std::uint32_t timeline) {
            return Lineage{timeline, parse_history(histories[timeline])};
        });
    }

    // "BACKUP TIMELINE", or the refusal.
    std::string choice(std::int64_t time, RestoreGoal goal = {}) {
        goal.time = {time * one_second};
        try {
            const RestorePlan chosen = plan(goal);
            return chosen.backup.label + " " + std::to_string(chosen.lineage.timeline);
        } catch (const NotArchivedYet &) {
            return "not archived";
        } catch (const Failure &failure) {
            return failure.what();
        }
    }

    RepositoryInfo info;
    WalArchive archive;
    std::map<std::uint32_t, std::string> histories;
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
    add_timeline(3, 520, "1\t0/5800000\tno recovery target specified\n");
    add_segments(3, 5, 12, 560);
    EXPECT_EQ(choice(400), "first 3");
    EXPECT_EQ(choice(700), "first 3");
    EXPECT_EQ(choice(700, {.chosen_timeline = 1}), "second 1");
    EXPECT_EQ(choice(700, {.chosen_timeline = 7}), "the archive has no timeline 7");
}

TEST_F(RestorePlanTest, IgnoresTheTimelineOfATestCopy) {
    add_timeline(2, 800, "1\t0/3800000\tbefore 2026-12-27 14:05:00+00\n\n");
    add_segments(2, 3, 3, 810);
    EXPECT_EQ(choice(850), "second 1");
    add_segments(2, 4, 4, 950);
    EXPECT_EQ(choice(850, {.cluster_timeline = 1}), "second 1");
}

TEST_F(RestorePlanTest, FindsATimeThatARestoreHasAbandoned) {
    add_timeline(2, 910, "1\t0/A000100\tno recovery target specified\n");
    add_segments(2, 10, 11, 1000);
    add_timeline(3, 1500, "1\t0/3800000\tany text\n\n# pg_ha:restore\n");
    add_segments(3, 3, 4, 1600);
    EXPECT_EQ(choice(1050), "second 2");
    EXPECT_EQ(choice(1400), "second 2");
    EXPECT_EQ(choice(1550), "first 3");
}

TEST_F(RestorePlanTest, TrustsTheTimesOfBackupsInACopiedRepository) {
    add_timeline(2, 9000, "1\t0/3800000\tbefore 2026-12-27 14:05:00+00\n\n# pg_ha:restore\n");
    add_segments(2, 3, 6, 9000);
    add_backup("third", 2, 5, 1700);
    EXPECT_EQ(choice(800), "second 1");
    EXPECT_EQ(choice(1800), "third 2");
}

TEST_F(RestorePlanTest, NamesATimelineThatAnotherToolHasAbandoned) {
    const auto rival = [&](std::int64_t time) { return plan({.time = TargetTime{time * one_second}}).rival_timeline; };
    add_timeline(2, 1500, "1\t0/3800000\tbefore 2026-12-27 14:05:00+00\n\n");
    add_segments(2, 3, 4, 1600);
    EXPECT_EQ(choice(800), "first 2");
    EXPECT_EQ(rival(800), 1U);
    EXPECT_EQ(rival(160), 0U);
    EXPECT_EQ(rival(1550), 0U);
    std::erase_if(archive.timelines[1].segments, [](const auto &segment) { return segment.first >= 3; });
    EXPECT_EQ(rival(800), 0U) << "a failover that has abandoned no archived WAL";
}

TEST_F(RestorePlanTest, LeavesAnAncestorWhereARecoveryHasStopped) {
    const Lineage lineage{3, parse_history("1\t0/8000100\tfailover\n2\t0/3800000\trestore\n")};
    EXPECT_EQ(lineage.timeline_of(2, archive.segment_bytes), 1U);
    EXPECT_EQ(lineage.timeline_of(5, archive.segment_bytes), 3U);
    EXPECT_FALSE(lineage.contains(1, 0x6000100));
}

TEST_F(RestorePlanTest, LatestDoesNotDependOnThisHostsClock) {
    EXPECT_GT(plan({.time = TargetTime{600 * one_second, true}}).time, 900 * one_second);
}

TEST_F(RestorePlanTest, RefusesOnlyAGapThatIsInTheWay) {
    const RestoreGoal test{.point = RestorePoint{"p", 1, 0x9000100}};
    EXPECT_EQ(plan(test).older_gap, "");
    archive.timelines[1].segments.erase(4);
    EXPECT_EQ(choice(250), "first 1");
    EXPECT_EQ(choice(520), "WAL file 000000010000000000000004 is missing from the archive");
    EXPECT_EQ(choice(800), "second 1");
    EXPECT_EQ(plan(test).older_gap, "000000010000000000000004");
    archive.timelines[1].segments.erase(8);
    EXPECT_THROW(plan(test), Failure);
}

TEST_F(RestorePlanTest, NeedsDiskSpace) {
    RestorePlan chosen = plan({.time = TargetTime{600 * one_second}});
    EXPECT_NO_THROW(check_disk_space(chosen, "/tmp/missing/directory", "", 1ULL << 30U));
    chosen.backup.database_bytes = 1ULL << 60U;
    EXPECT_THROW(check_disk_space(chosen, "/tmp/missing/directory", "", 1ULL << 30U), NoDiskSpace);
}
