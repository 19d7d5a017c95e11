// SPDX-License-Identifier: PostgreSQL
#include "os/user_text.hpp"

#include <gtest/gtest.h>

#include <system_error>

namespace pg_ha::os {

namespace {

using namespace std::string_literals;

std::string refusal_of_text(const std::string &bytes) {
    try {
        text_lines(bytes, 16);
    } catch (const TextError &error) {
        return error.what();
    }
    return "";
}

TEST(UserText, EveryWayToSaveItGivesTheSameLines) {
    const std::vector<std::string> expected = {"x", "", "ü"};
    for (const std::string &bytes : {"x\n\nü\n"s, "x\n\nü"s, "x\r\n\r\nü\r\n"s, "x\r\rü\r"s, "\uFEFFx\n\n\uFEFFü\n"s,
                                     "\xFF\xFEx\0\n\0\n\0\xFC\0"s, "\xFE\xFF\0x\0\n\0\n\0\xFC"s})
        EXPECT_EQ(text_lines(bytes, 100), expected) << bytes;
    EXPECT_EQ(text_lines("\xFF\xFE\xAC\x20\x3D\xD8\x18\xDC", 100).at(0), "\u20AC\U0001F418");
}

TEST(UserText, RefusalsNameTheCause) {
    EXPECT_EQ(refusal_of_text(std::string(16, 'x')), "");
    EXPECT_EQ(refusal_of_text(std::string(17, 'x')), "is larger than 16 bytes");
    EXPECT_EQ(refusal_of_text("x\0y\0"s), "contains NUL bytes; save it as plain text in UTF-8");
    EXPECT_EQ(refusal_of_text("\xFF\xFEx"), "is not valid UTF-16; save it as UTF-8");
    EXPECT_EQ(refusal_of_text("\xFF\xFE\x3D\xD8x\0"s), "is not valid UTF-16; save it as UTF-8") << "half a pair";
}

TEST(UserText, AnEndlessFileIsReadOnlyPastTheLimit) {
    EXPECT_EQ(read_limited("/dev/zero", 5000).size(), 5001U);
    EXPECT_THROW(read_limited("/", 10), std::system_error);
}

TEST(UserText, TrimsInvisibleBlanks) {
    EXPECT_EQ(trim_blanks("\u00A0 \tx y\u200B \u00A0"), "x y");
    EXPECT_EQ(trim_blanks("   "), "");
}

TEST(UserText, AnExcerptIsShortAndHasNoSecret) {
    EXPECT_EQ(excerpt("74x\x1B"), "74x?");
    EXPECT_EQ(excerpt(std::string(59, 'x') + "üx"), std::string(59, 'x') + "...");
    EXPECT_EQ(excerpt("secret 0123456789abcdef0123"), "secret ...");
    EXPECT_EQ(excerpt("user=x password=y"), "user=x ...");
}

} // namespace

} // namespace pg_ha::os
