// SPDX-License-Identifier: PostgreSQL
//
// What a rewind relies on when it is interrupted, and which WAL it needs from the primary.
#include "os/interruption.hpp"
#include "os/process.hpp"
#include "os/tests/support.hpp"
#include "rejoin/file_lengths.hpp"
#include "rejoin/fork_wal.hpp"
#include "member/wal_files.hpp"

namespace pg_ha::rejoin {
namespace {

constexpr std::uint64_t small_segment = 1 << 20;

class ResumedRewind : public os::InDirectory {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        places = {root_ + "/state", root_ + "/outside/data"};
        journal.began_at = 77;
        std::filesystem::create_directories(places.state);
        std::filesystem::create_directories(places.hidden + "/pg_tblspc");
        os::spill(places.hidden + "/PG_VERSION", "15\n");
        os::spill(places.hidden + "/base/5/100", "old");
        os::spill(places.hidden + "/base/5/a name\nof 2 lines", "old");
        os::spill(outside("wal/00000001.history"), "old");
        os::spill(outside("space/PG_15_1/5/200"), "old");
        link("wal", "pg_wal");
        link("space", "pg_tblspc/7");
    }
    std::string outside(const std::string &path) const { return root_ + "/outside/" + path; }
    void link(const std::string &target, const std::string &path) const {
        std::filesystem::create_directory_symlink(outside(target), places.hidden + "/" + path);
    }

    Places places;
    RejoinJournal journal;
};

TEST_F(ResumedRewind, WhatTheFirstRunAddedIsRemovedEverywhere) {
    const auto before = os::tree(outside(""));
    record_file_lengths(places, journal);
    for (const char *path : {"data/base/5/100", "space/PG_15_1/5/200"})
        os::spill(outside(path), "old and new");
    for (const char *path : {"data/base/5/101", "data/backup_label", "space/PG_15_1/5/201", "wal/00000002.history"})
        os::spill(outside(path), "new");
    EXPECT_TRUE(restore_file_lengths(places, journal));
    EXPECT_EQ(os::tree(outside("")), before);
}

TEST_F(ResumedRewind, ATruncatedFileIsNotExtended) {
    record_file_lengths(places, journal);
    os::spill(places.hidden + "/base/5/100", "o");
    EXPECT_TRUE(restore_file_lengths(places, journal));
    EXPECT_EQ(os::slurp(places.hidden + "/base/5/100"), "o");
}

// pg_rewind removes all that the primary lacks from a tablespace that it finds linked.
TEST_F(ResumedRewind, ANewTablespaceIsUnlinkedAndOtherFilesStay) {
    os::spill(outside("new/PG_14_1/5/300"), "of another server");
    std::filesystem::create_directories(outside("temporary"));
    link("temporary", "base/pgsql_tmp");
    record_file_lengths(places, journal);
    os::spill(outside("temporary/file"), "of another program");
    const auto before = os::tree(outside(""));
    link("new", "pg_tblspc/8");
    os::spill(outside("new/PG_15_1/5/300"), "new");
    EXPECT_TRUE(restore_file_lengths(places, journal));
    EXPECT_EQ(os::tree(outside("")), before);
}

TEST_F(ResumedRewind, WithoutItsOwnCompleteRecordNothingIsChanged) {
    const auto before = os::tree(outside(""));
    EXPECT_FALSE(restore_file_lengths(places, journal));
    record_file_lengths(places, journal);
    RejoinJournal later = journal;
    later.began_at++;
    EXPECT_FALSE(restore_file_lengths(places, later));
    const std::string file = places.state + "/rejoin.lengths";
    std::filesystem::resize_file(file, std::filesystem::file_size(file) - 1);
    EXPECT_FALSE(restore_file_lengths(places, journal));
    EXPECT_EQ(os::tree(outside("")), before);
}

TEST_F(ResumedRewind, RetainedWalIsKeptBackToTheFirstGap) {
    for (const std::uint64_t number : {1, 3, 4, 5, 6})
        os::spill(outside("wal/" + segment_name({Timeline{1}, number}, small_segment)), "");
    EXPECT_EQ(raw(oldest_wal_to_keep(places, small_segment, Lsn{5 * small_segment + 9})), 3 * small_segment);
}

TEST(ForkSegment, BelongsToTheNewestTimelineThatBeginsInIt) {
    const std::string history = "1\t0/500100\treason\n\n2\t0/500200\treason\n\n4\t0/700000\treason\n";
    const auto name = [&](std::uint64_t lsn) {
        return segment_in_history(history, Timeline{9}, Lsn{lsn}, small_segment);
    };
    EXPECT_EQ(name(0x4FFFFF), "000000010000000000000004");
    EXPECT_EQ(name(0x500100), "000000040000000000000005");
    EXPECT_EQ(name(0x6FFFFF), "000000040000000000000006");
    EXPECT_EQ(name(0x700000), "000000090000000000000007");
}

TEST(Interruption, EndsAProgramAndEachLaterWaitInItsScope) {
    {
        int checks = 0;
        const os::Interruption interruption([&checks] { return ++checks == 3 ? "enough" : ""; });
        EXPECT_THROW(os::run({"/bin/sleep", "1000"}, os::Echo::off), std::runtime_error);
        EXPECT_THROW(os::wait_a_second(), std::runtime_error);
    }
    EXPECT_EQ(os::run({"/bin/true"}, os::Echo::off).status, 0);
}

} // namespace
} // namespace pg_ha::rejoin
