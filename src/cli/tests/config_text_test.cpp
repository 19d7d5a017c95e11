// SPDX-License-Identifier: PostgreSQL
//
// A setting is read again exactly if a file of its configuration may have changed.
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>

#include <sys/stat.h>
#include <unistd.h>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

// The stand-in for postgres answers with the number of its runs.
class SettingsRead : public testing::Test {
protected:
    const std::string directory =
        testing::TempDir() + testing::UnitTest::GetInstance()->current_test_info()->name() + std::to_string(::getpid());

    void SetUp() override {
        for (const char *name : {"", "/conf.d", "/data"})
            os::make_directory(directory + name, 0700);
        put("postgres", "#!/bin/sh\necho >>\"$0.runs\"\nwc -l <\"$0.runs\"\ntest ! -e \"$0.fails\"\n");
        ::chmod((directory + "/postgres").c_str(), 0700);
    }
    void TearDown() override { os::remove_tree(directory); }
    void put(const std::string &file, const std::string &text) const { os::write_file(directory + "/" + file, text); }
    std::optional<std::string> setting(const char *name = "port") const {
        return read_setting(directory + "/postgresql.conf", name, {directory});
    }
};

TEST_F(SettingsRead, AgainAfterAChangeOfAnyFile) {
    put("postgresql.conf",
        "  INCLUDE 'a.conf' # why\r\ninclude_dir='conf.d'\ndata_directory = '" + directory + "/data'");
    put("conf.d/first.conf", "include_if_exists = 'nested'");
    int runs = 1;
    EXPECT_EQ(setting(), "1");
    for (const char *file : {"a.conf", "conf.d/new.conf", "conf.d/nested", "data/postgresql.auto.conf",
                             "postgresql.auto.conf", "postgresql.conf"}) {
        EXPECT_EQ(setting(), std::to_string(runs)) << "before " << file;
        put(file, "port = 1");
        EXPECT_EQ(setting(), std::to_string(++runs)) << file;
    }
}

TEST_F(SettingsRead, EachTimeIfItsFilesAreUncertain) {
    for (const char *line : {"include a.conf", "include 'a''b'", "include 'a\\142'", "include '../a'", "include 'data'",
                             "include 'postgresql.conf'", "include_dir 'missing'", "data_directory = 'data'"}) {
        put("postgresql.conf", line);
        EXPECT_NE(setting("pg_ha.port"), setting("pg_ha.port")) << line;
    }
}

TEST_F(SettingsRead, ACustomSettingIsAbsentOnlyFromValidFiles) {
    put("postgresql.conf", "#pg_ha.port = 1\nPG_HA.Voter = on");
    EXPECT_EQ(setting("pg_ha.port"), std::nullopt);
    EXPECT_EQ(setting("pg_ha.tags"), std::nullopt);
    EXPECT_EQ(setting("pg_ha.voter"), "2");
    put("postgresql.conf", "invalid");
    put("postgres.fails", "");
    EXPECT_THROW(setting("pg_ha.port"), Failure);
}

} // namespace
