// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/retention.hpp"

#include "catalog_fixture.hpp"

#include <set>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

class RetentionTest : public CatalogTest {
protected:
    std::string expired(const Retention &retention, std::uint32_t timeline = 1) {
        std::string labels;
        for (const Backup &backup : choose_expiry(catalog, catalog.lineage_of(timeline), retention).expired)
            labels += (labels.empty() ? "" : " ") + backup.label;
        return labels;
    }
};

} // namespace

TEST_F(RetentionTest, KeepsBothTheSpanAndTheCount) {
    add_backup("third", 1, 8, 750);
    EXPECT_EQ(expired({0, 1}), "first second");
    EXPECT_EQ(expired({0, 2}), "first");
    EXPECT_EQ(expired({200, 1}), "first");
    EXPECT_EQ(expired({201, 1}), "");
    EXPECT_EQ(expired({}), "");
    add_backup("wrong clock", 1, 9, 99999);
    EXPECT_EQ(expired({200, 1}), "first");
}

TEST_F(RetentionTest, ADamagedOrAbandonedBackupReplacesNone) {
    add_backup("third", 1, 8, 750);
    defects["second"] = "lost";
    EXPECT_EQ(expired({200, 1}), "");
    EXPECT_EQ(expired({0, 2}), "");
    defects.clear();
    add_timeline(2, "1\t0/5000040\tfailover\n");
    add_segments(2, 5, 8, 1000);
    add_backup("x", 2, 7, 1150);
    EXPECT_EQ(expired({0, 2}, 2), "");
    add_backup("y", 2, 8, 1250);
    EXPECT_EQ(expired({0, 2}, 2), "first second third");
}

TEST_F(RetentionTest, ReadsTheCountedBackupsOnlyForADeletion) {
    add_backup("third", 1, 8, 750);
    add_backup("x", 1, 9, 850);
    std::set<std::string> examined;
    catalog.defect_of = [&examined](const std::string &label) {
        examined.insert(label);
        return std::string();
    };
    EXPECT_EQ(expired({1000, 3}), "");
    EXPECT_EQ(expired({0, 4}), "");
    EXPECT_EQ(examined, (std::set<std::string>{"x"}));
    EXPECT_EQ(expired({0, 3}), "first");
    EXPECT_EQ(examined, (std::set<std::string>{"second", "third", "x"}));
}

TEST_F(RetentionTest, KeepsTheTestedBackupWithItsFullBackup) {
    add_backup("second_a", 1, 7, 650);
    add_backup("third", 1, 8, 750);
    EXPECT_EQ(expired({.full_backups = 1, .differential_backups = 1, .tested_label = "second_a"}), "first");
    EXPECT_EQ(expired({.full_backups = 1, .tested_label = "gone", .is_test_failing = true}), "");
}

TEST_F(RetentionTest, TheTestedBackupKeepsNoOthers) {
    add_backup("second_a", 1, 7, 650);
    add_backup("second_b", 1, 7, 660);
    add_backup("third", 1, 8, 750);
    EXPECT_EQ(expired({.full_backups = 1, .tested_label = "first"}), "second second_a second_b");
    EXPECT_EQ(expired({.full_backups = 1, .tested_label = "second_a"}), "first second_b");
}

TEST_F(RetentionTest, FailingTestsKeepTheWalOfTwoMoreFullBackups) {
    add_backup("third", 1, 8, 750);
    const Retention passed_once = {.full_backups = 1, .tested_label = "first", .is_test_failing = true};
    EXPECT_EQ(expired(passed_once), "");
    const SegmentFiles all = segments(1);
    segments(1).erase(4);
    EXPECT_EQ(expired(passed_once), "second") << "it no longer leads to the present";
    segments(1) = all;
    add_backup("x", 1, 9, 850);
    EXPECT_EQ(expired(passed_once), "second third");
    EXPECT_EQ(expired({.full_backups = 1, .is_test_failing = true}), "second third");
}

TEST_F(RetentionTest, NoHoldKeepsWalForMoreThan30Days) {
    constexpr std::int64_t days = std::int64_t{24} * 3600;
    add_restore(10, 1000);
    add_segments(1, 10, 10, 31 * days); // of a second cluster
    add_segments(10, 7, 9, 30 * days);
    add_backup("third", 10, 6, 1250);
    add_backup("x", 10, 7, 30 * days);
    add_backup("y", 10, 8, 31 * days);
    EXPECT_EQ(expired({0, 1}, 10), "") << "one backup may have a wrong clock";
    add_backup("z", 10, 9, 32 * days);
    EXPECT_EQ(expired({0, 1}, 10), "first second third x y");
    EXPECT_EQ(expired({2 * days, 1}, 10), "") << "the days count from the end of the retention";
}

TEST_F(RetentionTest, DamagedPagesKeepOnlyTheLastSoundBackupAfter30Days) {
    constexpr std::int64_t days = std::int64_t{24} * 3600;
    const auto add_damaged = [this](const char *label, unsigned segment, std::int64_t stop) {
        add_backup(label, 1, segment, stop);
        catalog.info.backups.back().has_page_errors = true;
    };
    add_damaged("third", 7, 1 * days);
    add_damaged("w", 8, 2 * days);
    add_damaged("x", 9, 33 * days);
    EXPECT_EQ(expired({0, 1}), "first");
    add_damaged("y", 9, 34 * days);
    EXPECT_EQ(expired({0, 1}), "first third");
}

TEST_F(RetentionTest, KeepsADifferentialBackupThatBridgesAGap) {
    add_backup("second_a", 1, 8, 750);
    add_backup("second_b", 1, 9, 850);
    EXPECT_EQ(expired({.differential_backups = 1}), "second_a");
    segments(1).erase(7);
    EXPECT_EQ(expired({.differential_backups = 1}), "");
}

TEST_F(RetentionTest, KeepsTheWayBackAndWhatAnotherClusterNeeds) {
    add_restore(10, 1000);
    add_backup("third", 10, 6, 1250);
    const Retention released = {.full_backups = 1, .released_timeline = 10};
    EXPECT_EQ(expired({0, 1}, 10), "first");
    EXPECT_EQ(expired(released, 10), "first second");
    add_segments(1, 10, 10, 1100);
    EXPECT_EQ(expired(released, 10), "");
}
