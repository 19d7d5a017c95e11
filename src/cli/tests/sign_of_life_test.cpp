// SPDX-License-Identifier: PostgreSQL
#include "cli/output/sign_of_life.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

TEST(SignOfLife, FollowsEachSilenceButNoPrompt) {
    using std::chrono::seconds;
    Silence silence;
    EXPECT_EQ(silence.sign_of_life(seconds(4)), "");
    EXPECT_EQ(silence.sign_of_life(seconds(5)), "  still working after 5 s\n");
    EXPECT_EQ(silence.sign_of_life(seconds(6)), "");
    silence.note_output("stop the server\n", seconds(8));
    EXPECT_EQ(silence.sign_of_life(seconds(12)), "");
    silence.note_output("\rcopying: 99 %\rcopying: 100 %", seconds(12));
    EXPECT_EQ(silence.sign_of_life(seconds(17)), "\rcopying: 100 %  still working after 17 s");
    silence.note_output("\nContinue? ", seconds(18));
    EXPECT_EQ(silence.sign_of_life(seconds(3000)), "");
    silence.note_output("\n", seconds(3600));
    EXPECT_EQ(silence.sign_of_life(seconds(3659)), "");
    EXPECT_EQ(silence.sign_of_life(seconds(3660)), "  still working after 3660 s: stop the server\n");
    silence.note_output("[2/7] db1: copy the data\nWARNING:  a remark\n  it took 1 s\n", seconds(3700));
    EXPECT_EQ(silence.sign_of_life(seconds(3760)), "  still working after 3760 s: db1: copy the data\n");
}

} // namespace pg_ha::cli
