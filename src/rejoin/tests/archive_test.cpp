// SPDX-License-Identifier: PostgreSQL
//
// Whatever restore_command does: a segment comes whole or not at all, and nobody waits for it for ever.
#include "rejoin/archive.hpp"
#include "os/process.hpp"
#include "os/tests/support.hpp"

#include <unistd.h>

namespace pg_ha::rejoin {

namespace fs = std::filesystem;
namespace {

using namespace std::chrono_literals;
constexpr const char *segment = "000000010000000000000004";

TEST(Archive, WhatPgRewindMissesInWalIsFoundInItsWords) {
    EXPECT_EQ(
        segment,
        parse_missing_segment(
            "pg_rewind: error: could not open file \"/data/pg_ha.rejoin/pg_wal/000000010000000000000004\": No such "
            "file or directory\npg_rewind: error: could not find previous WAL record at 0/4000028\n"));
    EXPECT_EQ(
        "",
        parse_missing_segment(
            "pg_rewind: error: could not open file \"/data/pg_wal/000000010000000000000004\": Permission denied\n"));
    EXPECT_EQ("",
              parse_missing_segment(
                  "pg_rewind: error: could not open file \"/data/global/pg_control\": No such file or directory\n"));
    EXPECT_EQ("", parse_missing_segment("pg_rewind: error: could not open file \"/pg_wal/x;touch here\": No such file or directory\n"))
        << "a shell gets the name, and the other server may have said this";
    EXPECT_EQ("", parse_missing_segment("pg_rewind: servers diverged at WAL location 0/5000000 on timeline 1\n"));
}

TEST(Archive, TheCommandIsFilledInAsPostgresqlDoes) {
    EXPECT_EQ("get a.b '/x/y' 100% 000000000000000000000000 %d %",
              fill_restore_command("get %f '%p' 100%% %r %d %", "a.b", "/x/y"));
}

class RestoreTest : public os::InDirectory {
protected:
    void SetUp() override {
        InDirectory::SetUp();
        os::spill(root_ + "/archive/" + segment, "12345678");
        fs::create_directories(root_ + "/wal");
    }
    // Why it failed; empty: it did not.
    std::string restore(const std::string &command, std::chrono::seconds patience = 60s) {
        try {
            restore_segment(command, segment, root_ + "/wal", 8, patience);
        } catch (const std::runtime_error &error) {
            EXPECT_TRUE(fs::is_empty(root_ + "/wal")) << "nothing is left half done";
            return error.what();
        }
        EXPECT_EQ("12345678", os::slurp(root_ + "/wal/" + segment));
        return "";
    }
};

TEST_F(RestoreTest, ASegmentComesUnderItsName) {
    EXPECT_EQ("", restore("cp " + root_ + "/archive/%f %p"));
}

TEST_F(RestoreTest, AFailureIsSaidAndLeavesNothing) {
    EXPECT_NE(std::string::npos, restore("echo half > %p; echo no such host >&2; exit 1").find("no such host"));
    EXPECT_NE(std::string::npos, restore("exit 1").find("it failed"));
    EXPECT_NE(std::string::npos, restore("true").find("0 bytes")) << "it says that it worked";
    EXPECT_NE(std::string::npos, restore("echo half > %p").find("5 bytes"));
}

TEST_F(RestoreTest, OneThatHangsIsEndedWithAllThatItStarted) {
    const std::string began = root_ + "/began";
    const std::string program = "exec 9>" + began + "; flock 9; (while :; do echo x >&9; sleep 0.01; done) & wait";
    for (const std::string &command : {program, "exec >/dev/null 2>&1; " + program}) {
        EXPECT_NE(std::string::npos, restore(command, 1s).find("did not end within 1 s"));
        EXPECT_FALSE(os::slurp(began).empty());
        // A killed process may still finish its write. The lock is free when the last one has exited.
        ASSERT_EQ(0, os::run({"/bin/sh", "-c", "flock -w 20 " + began + " true"}, os::Echo::on).status);
    }
}

} // namespace
} // namespace pg_ha::rejoin
