// SPDX-License-Identifier: PostgreSQL
//
// What a container is told by its environment.
#include "cli/member/container.hpp"
#include "client/failure.hpp"

#include <gtest/gtest.h>

#include <cstdlib>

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
