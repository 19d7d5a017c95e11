// SPDX-License-Identifier: PostgreSQL
#include "os/strings.hpp"

#include <gtest/gtest.h>

#include <set>

namespace pg_ha::os {

namespace {

using Strings = std::vector<std::string>;

TEST(Strings, HexHasTwoDigitsForEachByte) {
    EXPECT_EQ(to_hex(std::vector<unsigned char>{0x00, 0x0A, 0xFF}), "000aff");
    EXPECT_EQ(from_hex("000aFF"), std::string("\0\n\xFF", 3));
    for (const char *wrong : {"0", "0g", " 00", "0x00"})
        EXPECT_EQ(from_hex(wrong), std::nullopt) << wrong;
}

TEST(Strings, OnlyAsciiChanges) {
    EXPECT_EQ(lower_case("AÜz"), "aÜz");
    EXPECT_EQ(trim(" \ta b\u00A0\r\n"), "a b\u00A0");
}

TEST(Strings, EmptyPartsStay) {
    EXPECT_EQ(split("", ','), Strings{""});
    EXPECT_EQ(split(",a,,", ','), (Strings{"", "a", "", ""}));
    EXPECT_EQ(join(std::set<std::string>{"b", "a", ""}, ", "), ", a, b");
    EXPECT_EQ(join(Strings{}, ", "), "");
}

TEST(Strings, TheLastNewlineIsOptional) {
    EXPECT_EQ(lines_of(""), Strings{});
    EXPECT_EQ(lines_of("a\n\nb"), (Strings{"a", "", "b"}));
    EXPECT_EQ(lines_of("a\n\n"), (Strings{"a", ""}));
}

} // namespace

} // namespace pg_ha::os
