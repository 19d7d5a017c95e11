// SPDX-License-Identifier: PostgreSQL
#include "os/process.hpp"
#include "support.hpp"

namespace pg_ha::os {

using Process = InDirectory;

TEST_F(Process, OnlyTheChildGetsTheEnvironment) {
    const Command command = {{"/bin/sh", "-c", "echo $GIVEN ${HOME-removed}"},
                             {{"GIVEN", "1"}, {"HOME", std::nullopt}}};
    EXPECT_EQ(query(command).output, "1 removed\n");
    EXPECT_EQ(std::getenv("GIVEN"), nullptr);
}

TEST_F(Process, AValueIsStandardOutputAlone) {
    EXPECT_EQ(query({"/bin/sh", "-c", "echo remark >&2; echo 5432"}).output, "5432\n");
    EXPECT_EQ(query({"/bin/sh", "-c", "echo error >&2; echo 5432; false"}).output, "5432\nerror\n");
    EXPECT_EQ(run({"/bin/sh", "-c", "echo remark >&2; echo 5432"}, Echo::off).output, "remark\n5432\n");
}

TEST_F(Process, AChildLeavesADirectoryThatItCouldNotReturnTo) {
    const fs::path before = fs::current_path();
    fs::create_directory(root_ + "/home");
    fs::current_path(root_ + "/home");
    EXPECT_EQ(query({"/bin/pwd", "-P"}).output, fs::current_path().string() + "\n");
    fs::remove(root_ + "/home");
    EXPECT_EQ(query({"/bin/pwd", "-P"}).output, "/\n");
    fs::current_path(before);
}

} // namespace pg_ha::os
