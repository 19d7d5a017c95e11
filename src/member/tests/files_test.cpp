// SPDX-License-Identifier: PostgreSQL
//
// Copies are whole and real, names appear only with the whole content, and repeating any of it is harmless.
#include "os/files.hpp"
#include "member/replacement.hpp"
#include "os/tests/support.hpp"

#include <sys/stat.h>
#include <system_error>

namespace pg_ha {
inline namespace member_files {

namespace fs = std::filesystem;
namespace {

using FilesTest = os::InDirectory;

TEST_F(FilesTest, ACopyHasEveryByteWhereverTheZerosAre) {
    const std::string zeros(300 * 1024, '\0'), text = "some bytes";
    for (const std::string &content : {std::string(), text, zeros, zeros + text, text + zeros, zeros + text + zeros,
                                       std::string(1, '\0'), std::string(256 * 1024 - 1, '\0') + "x" + zeros}) {
        os::spill(root_ + "/from", content);
        os::copy_file(root_ + "/from", root_ + "/to");
        EXPECT_EQ(content, os::slurp(root_ + "/to")) << content.size();
        EXPECT_FALSE(fs::exists(root_ + "/to.partial"));
    }
}

TEST_F(FilesTest, ACopyTakesItsSpaceAtOnce) {
    os::spill(root_ + "/from", std::string(4 << 20, '\0'));
    os::copy_file(root_ + "/from", root_ + "/to");
    struct stat info;
    ASSERT_EQ(0, ::stat((root_ + "/to").c_str(), &info));
    EXPECT_GE(info.st_blocks * 512, 4 << 20);
}

TEST_F(FilesTest, ACopyIsNoLinkAndALinkIsNoCopy) {
    os::spill(root_ + "/from", "before");
    os::copy_file(root_ + "/from", root_ + "/copy");
    os::link_file(root_ + "/from", root_ + "/link");
    os::link_file(root_ + "/from", root_ + "/link");
    std::ofstream(root_ + "/from", std::ios::in) << "AFTER!"; // in place, as pg_rewind writes
    EXPECT_EQ("before", os::slurp(root_ + "/copy"));
    EXPECT_EQ("AFTER!", os::slurp(root_ + "/link"));
}

TEST_F(FilesTest, WhoeverHasLeftALinkGetsNothingWritten) {
    os::spill(root_ + "/other", "as it was");
    fs::create_symlink(root_ + "/other", root_ + "/file.partial");
    os::write_file(root_ + "/file", "new");
    EXPECT_EQ("new", os::slurp(root_ + "/file"));
    EXPECT_EQ("as it was", os::slurp(root_ + "/other"));
}

TEST_F(FilesTest, WhatIsMissingIsSaidWithItsPath) {
    try {
        os::copy_file(root_ + "/nothing", root_ + "/to");
        FAIL();
    } catch (const std::system_error &error) {
        EXPECT_NE(std::string::npos, std::string(error.what()).find(root_ + "/nothing")) << error.what();
    }
    os::remove_tree(root_ + "/nothing");
    EXPECT_FALSE(os::exists(root_ + "/nothing"));
}

// ---- hiding ---------------------------------------------------------------------------------------------

class HidingTest : public os::InDirectory {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        for (const char *file : {"PG_VERSION", "postgresql.conf", "postmaster.pid", "standby.signal", "global/pg_control", "global/1262",
                                 "base/1/1259", "pg_wal/000000010000000000000001", "pg_xact/0000", "pg_logical/state"})
            os::spill(root_ + "/" + file, file);
        fs::create_directories(root_ + "/pg_tblspc");
        fs::create_symlink("/elsewhere", root_ + "/pg_tblspc/16384");
        whole_ = os::tree(root_);
    }
    void expect_hidden() const {
        EXPECT_FALSE(fs::exists(root_ + "/pg_wal")) << "no start finds WAL";
        EXPECT_FALSE(fs::exists(root_ + "/base"));
        EXPECT_TRUE(fs::exists(root_ + "/global/pg_control")) << "a start comes as far as our library";
        EXPECT_FALSE(fs::exists(root_ + "/global/1262"));
        for (const char *own : {"postgresql.conf", "postmaster.pid", "standby.signal", "PG_VERSION"})
            EXPECT_TRUE(fs::exists(root_ + "/" + own)) << own;
        const std::string hidden = hidden_directory(root_);
        for (const char *file : {"global/pg_control", "global/1262", "base/1/1259", "pg_wal/000000010000000000000001", "PG_VERSION"})
            EXPECT_EQ(file, os::slurp(hidden + "/" + file));
        EXPECT_TRUE(fs::is_symlink(hidden + "/pg_tblspc/16384"));
    }
    std::map<std::string, std::string> whole_;
};

TEST_F(HidingTest, ThereAndBackAgain) {
    hide(root_);
    expect_hidden();
    hide(root_);
    expect_hidden();
    bring_back(root_);
    EXPECT_EQ(whole_, os::tree(root_));
    bring_back(root_);
    EXPECT_EQ(whole_, os::tree(root_));
}

TEST_F(HidingTest, AFileThatAnEarlierReleaseHasLeftIsRemoved) {
    hide(root_);
    EXPECT_FALSE(fs::exists(root_ + "/global/pg_ha.stand_in"));
    os::spill(root_ + "/global/pg_ha.stand_in", "pg_ha rewinds this server");
    hide(root_);
    bring_back(root_);
    EXPECT_EQ(whole_, os::tree(root_));
}

// What a cut-off leaves: pg_wal is away, and any of the other directories may be.
TEST_F(HidingTest, CutOffAnywhereBothDirectionsFinish) {
    const std::string hidden = hidden_directory(root_);
    const std::vector<std::vector<std::string>> cut_off = {
        {},
        {"pg_wal"},
        {"pg_wal", "base"},
        {"pg_wal", "pg_xact", "pg_logical"},
        {"pg_wal", "pg_tblspc"},
        {"pg_wal", "global/1262"},
    };
    for (const std::vector<std::string> &gone : cut_off) {
        const auto begin = [&] {
            fs::create_directories(hidden + "/global");
            for (const std::string &name : gone)
                fs::rename(root_ + "/" + name, hidden + "/" + name);
        };
        begin();
        hide(root_);
        expect_hidden();
        bring_back(root_);
        EXPECT_EQ(whole_, os::tree(root_)) << gone.size();
        begin();
        bring_back(root_);
        EXPECT_EQ(whole_, os::tree(root_)) << gone.size();
    }
}

// pg_rewind's settings of the source vanish, its backup_label comes along.
TEST_F(HidingTest, OnlyWhatRecoveryNeedsComesBack) {
    hide(root_);
    os::spill(hidden_directory(root_) + "/postgresql.conf", "the source's");
    os::spill(hidden_directory(root_) + "/backup_label", "START WAL LOCATION");
    bring_back(root_);
    EXPECT_EQ("postgresql.conf", os::slurp(root_ + "/postgresql.conf"));
    EXPECT_EQ("START WAL LOCATION", os::slurp(root_ + "/backup_label"));
    EXPECT_FALSE(fs::exists(hidden_directory(root_)));
}

} // namespace
} // namespace member_files
} // namespace pg_ha
