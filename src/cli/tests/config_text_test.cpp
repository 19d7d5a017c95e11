// SPDX-License-Identifier: PostgreSQL
#include "cli/config/rule_match.hpp"
#include "cli/config/text.hpp"
#include "cli/host/assignment.hpp"
#include "client/failure.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

// Quotes and comments need PostgreSQL's parser, so t/config/effects.pl has those cases.
TEST(ConfigText, APlainValueIsTakenAsItIs) {
    for (const std::string value : {"8MB", "%m [%p] ", "", "a=b", "\"$user\", public"})
        EXPECT_EQ(parse_assignment("name=" + value), (Assignment{"name", value})) << value;
    for (const char *text : {"work_mem", "=8MB", " = 8MB", ""})
        EXPECT_THROW(parse_assignment(text), Failure) << text;
}

TEST(ConfigText, AnEarlierRuleHidesALine) {
    const auto verdict = [](const char *earlier, const char *line) -> std::string {
        const HbaRules rules = {parse_hba_rule(earlier).value_or(HbaRule{}), parse_hba_rule(line).value_or(HbaRule{})};
        const std::optional<RuleMatch> match = rule_hiding(rules, rules.back());
        return !match ? "no" : match->is_total ? "all" : "some";
    };
    const char *line = "host shop app 10.1.0.0/16 reject";
    for (const char *earlier : {"host all all all md5", "host a,shop app 10.0.0.0 255.0.0.0 md5"})
        EXPECT_EQ(verdict(earlier, line), "all") << earlier;
    for (const char *earlier : {"hostssl all all all md5", "host shop +staff all md5", "host all all samenet md5"})
        EXPECT_EQ(verdict(earlier, line), "some") << earlier;
    for (const char *earlier : {"local all all peer", "host all all ::/0 md5", "host all all 10.2.0.0/15 md5",
                                "host shop app 10.1.2.3/32 md5", "host all all all reject", "host all bob all md5"})
        EXPECT_EQ(verdict(earlier, line), "no") << earlier;
    EXPECT_EQ(verdict("host all all all md5", "host replication app all reject"), "no");
    EXPECT_EQ(verdict("host all all fd00::/8 reject", "host a b fd00:0::1/128 md5"), "all");
    EXPECT_EQ(verdict("local all all peer", "local all all peer map=staff"), "all");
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
