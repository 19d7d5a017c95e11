// SPDX-License-Identifier: PostgreSQL
//
// What a container is told by its environment.
#include "cli/member/container.hpp"
#include "cli/member/container_restore.hpp"
#include "cli/member/container_volume.hpp"
#include "os/files.hpp"
#include "client/failure.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

ContainerOptions container(const std::string &password, const std::string &host, const std::string &hosts = "db1,db2,db3") {
    ::setenv("POSTGRES_PASSWORD", password.c_str(), 1);
    CommandLine line("run", {"-D", "/volume/data", "--hosts", hosts, "--host", host, "-c", "Work_Mem=7MB"});
    return parse_container(line);
}

} // namespace

TEST(Container, PasswordIsWhatInitdbMakesOfIt) {
    EXPECT_EQ(container("two words\n", "db1").password, "two words");
    EXPECT_EQ(container(" '\\\r\n", "db1").password, " '\\");
    EXPECT_THROW(container("\n", "db1"), Failure);
}

TEST(Container, FindsItselfAmongTheHosts) {
    EXPECT_EQ(container("x", "db2").self, 1u);
    EXPECT_EQ(container("x", "db-1", "db-0.db,db-1.db").self, 1u);
    EXPECT_EQ(container("x", "10.0.0.1", "10.0.0.10,10.0.0.1").self, 1u);
    EXPECT_EQ(container("x", "db1:5433", "db1,db1:5433").self, 1u);
    EXPECT_EQ(container("x", "[fd00::2]", "[fd00::1],[fd00::2]").self, 1u);
    EXPECT_EQ(container("x", "fd00::2", "[fd00::1],[fd00::2]").self, 1u);
    EXPECT_THROW(container("x", "db4"), Failure);
    EXPECT_THROW(container("x", "db1", "db1,db1:5433"), Failure);
}

TEST(Container, SettingsHaveOneSpelling) {
    EXPECT_EQ(container("x", "db1").settings, (Settings{{"work_mem", "7MB"}}));
}

TEST(Container, TakesTheOptionsOfBackupSetup) {
    using Words = std::vector<std::string>;
    const auto backups = [](Words words) {
        ::setenv("POSTGRES_PASSWORD", "x", 1);
        words.insert(words.begin(), {"-D", "/volume/data", "--hosts", "db1", "--host", "db1", "--"});
        CommandLine line("run", words);
        return parse_container(line).backups;
    };
    EXPECT_FALSE(backups({}));
    const ContainerBackups given = backups({"--repository", "/mnt/a b", "--no-restart", "--keep-full=4", "--stanza=shop"}).value();
    EXPECT_EQ(given.options, (Words{"--repository", "/mnt/a b", "--keep-full=4", "--stanza=shop"}));
    EXPECT_EQ(given.flags, Words{"--no-restart"});
    EXPECT_EQ(given.applied_to({}).stanza(), "shop");
    EXPECT_EQ(given.applied_to({}).option("repo1-retention-full"), "4");
    EXPECT_THROW(backups({"--stanza=shop"}), Failure);
    EXPECT_THROW(backups({"--repository=/mnt/a", "--stanze=shop"}), Failure);
    EXPECT_THROW(backups({"--repository=/mnt/a", "--secrets=-"}), Failure);
    EXPECT_THROW((void)backups({"--repository=/mnt/a", "--secrets=/missing"}).value().applied_to({}), Failure);
}

TEST(Container, OptionsCanFollowTheTimeOfARestore) {
    using Words = std::vector<std::string>;
    EXPECT_EQ(parse_restore_request(" \n"), Words{});
    EXPECT_EQ(parse_restore_request("latest\r\n"), Words{"latest"});
    EXPECT_EQ(parse_restore_request("2026-12-27 14:05 -03 --timeline 3"), (Words{"2026-12-27 14:05 -03", "--timeline", "3"}));
    EXPECT_EQ(parse_restore_request("--accept-data-loss"), (Words{"", "--accept-data-loss"}));
}

TEST(Container, EarlierDataIsFoundAnywhereInTheVolume) {
    const auto is_new_with = [](const std::string &file) {
        std::string scratch = testing::TempDir() + "pg_ha-volume-XXXXXX";
        const std::filesystem::path volume = std::string(::mkdtemp(scratch.data())) + "/volume";
        std::filesystem::create_directories((volume / file).parent_path());
        os::write_file(volume / file, "15\n");
        const bool is_new = !earlier_data_in_volume(volume / "main");
        os::remove_tree(scratch);
        return is_new;
    };
    for (const std::string place : {".", "pgdata", "18/docker", "data/postgresql/15/main", "main/pgdata", "main.old", ".hidden"})
        EXPECT_FALSE(is_new_with(place + "/PG_VERSION")) << place;
    EXPECT_FALSE(is_new_with("main.pg_ha/secret"));
    for (const std::string place : {"main", "main.new", "main.restore/copy", "lost+found", ".snapshot/hourly/main"})
        EXPECT_TRUE(is_new_with(place + "/PG_VERSION")) << place;
    EXPECT_TRUE(is_new_with("certificates/tls.crt"));
}
