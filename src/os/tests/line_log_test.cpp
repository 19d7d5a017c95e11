// SPDX-License-Identifier: PostgreSQL
#include "os/line_log.hpp"

#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <sys/resource.h>

namespace pg_ha {
namespace {

class LineLogTest : public testing::Test {
protected:
    LineLogTest() {
        char pattern[] = "/tmp/pg_ha_line_log_XXXXXX";
        directory_ = ::mkdtemp(pattern);
        path_ = directory_ + "/events";
    }
    ~LineLogTest() override { std::filesystem::remove_all(directory_); }
    std::string directory_, path_;
};

using Lines = std::vector<std::string>;

TEST_F(LineLogTest, keeps_lines_over_a_restart) {
    EXPECT_EQ(read_lines(path_), Lines{});
    LineLog(path_).append("one\ntwo\n");
    LineLog(path_).append("three\n");
    EXPECT_EQ(read_lines(path_), (Lines{"one", "two", "three"}));
}

TEST_F(LineLogTest, a_torn_last_line_is_left_out_and_does_not_spoil_the_next) {
    LineLog(path_).append("one\n");
    std::ofstream(path_, std::ios::app) << "tw";
    EXPECT_EQ(read_lines(path_), Lines{"one"});
    LineLog(path_).append("three\n");
    EXPECT_EQ(read_lines(path_), (Lines{"one", "three"}));
}

TEST_F(LineLogTest, is_bounded_and_loses_the_oldest) {
    LineLog log(path_, 100);
    for (int i = 100; i < 200; ++i)
        log.append(std::to_string(i) + "......\n"); // 10 bytes
    const Lines lines = read_lines(path_);
    EXPECT_EQ(lines.back(), "199......");
    EXPECT_GE(lines.size(), 10u);
    EXPECT_LE(std::filesystem::file_size(path_) + std::filesystem::file_size(path_ + ".old"), 200u);
}

// As on a full disk: the first line fits, the second one is cut.
TEST_F(LineLogTest, what_did_not_fit_is_there_once_when_there_is_room) {
    LineLog log(path_);
    log.append("one\n");
    const auto earlier_handler = std::signal(SIGXFSZ, SIG_IGN);
    rlimit earlier{};
    ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &earlier), 0);
    const rlimit small{10, earlier.rlim_max};
    ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &small), 0);
    EXPECT_THROW(log.append("two\nthree\n"), std::system_error);
    EXPECT_EQ(read_lines(path_), (Lines{"one", "two"}));
    ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &earlier), 0);
    std::signal(SIGXFSZ, earlier_handler);
    log.append("two\nthree\nfour\n");
    EXPECT_EQ(read_lines(path_), (Lines{"one", "two", "three", "four"}));
}

TEST_F(LineLogTest, goes_on_after_it_could_not_write) {
    LineLog log(directory_ + "/missing/events");
    EXPECT_THROW(log.append("one\n"), std::system_error);
    std::filesystem::create_directory(directory_ + "/missing");
    log.append("two\n");
    EXPECT_EQ(read_lines(directory_ + "/missing/events"), Lines{"two"});
}

} // namespace
} // namespace pg_ha
