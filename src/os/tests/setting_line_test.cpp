// SPDX-License-Identifier: PostgreSQL
#include "os/setting_line.hpp"

#include "os/user_text.hpp"

#include <gtest/gtest.h>

namespace pg_ha::os {

namespace {

std::string read_setting(std::string_view text, Semicolon semicolon = Semicolon::is_text) {
    try {
        const std::optional<SettingLine> line = parse_setting_line(text, semicolon);
        return line ? "[" + line->name + "][" + line->value + "]" : "";
    } catch (const TextError &error) {
        return error.what();
    }
}

TEST(SettingLine, QuotesProtectAValue) {
    EXPECT_EQ(read_setting(" Name=B = c # d"), "[name][B = c]");
    EXPECT_EQ(read_setting("a = ' it''s #1' # b"), "[a][ it's #1]");
    EXPECT_EQ(read_setting("a = \"\""), "[a][]");
    EXPECT_EQ(read_setting(" # a = b"), "");
}

TEST(SettingLine, ASemicolonBeginsACommentOnlyOnRequest) {
    EXPECT_EQ(read_setting("a = b;c ; d", Semicolon::begins_comment), "[a][b;c]");
    EXPECT_EQ(read_setting("a = b;c ; d"), "[a][b;c ; d]");
}

TEST(SettingLine, RefusalsNameTheCause) {
    EXPECT_EQ(read_setting("a # = b"), "missing \"=\"");
    EXPECT_EQ(read_setting("a = \u201Cb\u201D"), "typographic quotes");
    for (const char *text : {"a = '", "a = 'b''", "a = 'b' c", "a = 'b\""})
        EXPECT_EQ(read_setting(text), "unbalanced quotes") << text;
}

} // namespace

} // namespace pg_ha::os
