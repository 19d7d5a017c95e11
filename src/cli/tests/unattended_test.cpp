// SPDX-License-Identifier: PostgreSQL
#include "cli/member/server_settings.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

MemberInfo member_at(const std::string &name, const std::string &host, bool gone) {
    return {.name = name, .gone = gone, .peer = {host, 7432}, .postgres = {host, 5432}};
}

TEST(Unattended, a_name_gets_a_number_only_if_a_lost_member_has_it_at_another_address) {
    const std::string longest(63, 'x');
    const std::vector<MemberInfo> members = {member_at("db1", "a", false), member_at("db3", "c", true),
                                             member_at("db3-2", "d", false), member_at(longest, "e", true)};
    EXPECT_EQ(free_name("db4", {"c", 7432}, members), "db4");
    EXPECT_EQ(free_name("db3", {"c", 7432}, members), "db3");
    EXPECT_EQ(free_name("db3", {"new", 7432}, members), "db3-3");
    EXPECT_EQ(free_name("db3", {"d", 7432}, members), "db3-2");
    EXPECT_EQ(free_name("db1", {"new", 7432}, members), "db1"); // which the checks then refuse
    EXPECT_EQ(free_name(longest, {"new", 7432}, members), std::string(61, 'x') + "-2");
}

} // namespace
} // namespace pg_ha::cli
