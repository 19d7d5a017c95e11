// SPDX-License-Identifier: PostgreSQL
#include "cli/config/text.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

TEST(ConfigText, AnAssignmentMayBePastedFromAFile) {
    for (const char *text : {"work_mem=8MB", "work_mem = 8MB", "work_mem='8MB'", " work_mem\t= '8MB'\r"})
        EXPECT_EQ(parse_assignment(text), (Assignment{"work_mem", "8MB"})) << text;
    EXPECT_EQ(parse_assignment("a='it''s'"), (Assignment{"a", "it's"}));
    EXPECT_EQ(parse_assignment("a=''"), (Assignment{"a", ""}));
}

TEST(ConfigText, AValueIsOtherwiseTakenAsItIs) {
    for (const std::string value : {"%m [%p] ", "", "a=b", "'a' && echo 'b'", "'", "'a''", "\"$user\", public"})
        EXPECT_EQ(parse_assignment("name=" + value), (Assignment{"name", value})) << value;
    for (const char *text : {"work_mem", "=8MB", " = 8MB", ""})
        EXPECT_EQ(parse_assignment(text), std::nullopt) << text;
}

TEST(ConfigText, ARuleIsAddedOnce) {
    const std::string rules = "host  app\tapp 10.0.0.0/8 md5 # web\n";
    EXPECT_EQ(with_rules(rules, {"host app app 10.0.0.0/8 md5"}, false), rules);
    EXPECT_EQ(with_rules(rules, {"local a b peer\r", "local  a b peer"}, false), rules + "local a b peer\n");
}

TEST(ConfigText, ARuleCanGoFirst) {
    EXPECT_EQ(with_rules("a\nb\n", {"c", "b"}, true), "c\nb\na\n");
    EXPECT_EQ(with_rules("c\nb\na\n", {"c", "b"}, true), "c\nb\na\n");
}

TEST(ConfigText, ARuleIsRemovedWhateverItsSpacing) {
    EXPECT_EQ(without_rule("# web\nhost a \\\n  b c md5\nlocal a b peer\n", "host a b c md5"),
              "# web\nlocal a b peer\n");
    EXPECT_EQ(without_rule("local \"a  #b\" c peer\n", "local \"a #b\" c peer"), std::nullopt);
    EXPECT_EQ(without_rule("local \"a #b\" c peer\n", "local \"a #b\"   c peer"), "");
}

TEST(ConfigText, OneSettingReturnsToAnEarlierVersion) {
    const std::string earlier = "a = '1'\nab = '1'\nc = '1'\n";
    const std::string current = "a = '2'\nab = '2'\nb = '2'\nc = '1'\n";
    EXPECT_EQ(with_setting_of(earlier, current, "a"), "ab = '2'\nb = '2'\nc = '1'\na = '1'\n");
    EXPECT_EQ(with_setting_of(earlier, current, "b"), "a = '2'\nab = '2'\nc = '1'\n");
    EXPECT_EQ(with_setting_of(earlier, current, "c"), current);
    EXPECT_EQ(with_setting_of(earlier, current, "d"), current);
}

} // namespace pg_ha::cli
