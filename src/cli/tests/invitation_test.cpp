// SPDX-License-Identifier: PostgreSQL
//
// An invitation as people save and paste it.
#include "cli/member/invitation.hpp"

#include "client/failure.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

namespace {

std::string invitation_with(const std::string &password) {
    return "cluster=" + std::string(32, 'a') + ",secret=" + std::string(64, 'b') + ",role=r,password=" + password;
}

std::string refusal_of_invitation(const std::string &text) {
    try {
        parse_invitation(text);
    } catch (const Failure &failure) {
        return failure.what();
    }
    return "";
}

TEST(Invitation, SurvivesCopyAndPaste) {
    const std::string line = invitation_with(std::string(64, 'c'));
    std::string utf16 = "\xFF\xFE";
    for (const char c : line + "\r\n")
        utf16.append({c, '\0'});
    for (const std::string &text : {line + "\r\n", line + " \t\n", "\uFEFF" + line, "\n  " + line + "\u00A0\n\n", utf16,
                                    "$ sudo pg_hactl invite\r" + line + "\r$ ", "'" + line + "' ", "`" + line + "`"})
        EXPECT_EQ(to_text(parse_invitation(text)), line) << text;
}

TEST(Invitation, KeepsEveryByteOfAChosenPassword) {
    for (const std::string password : {"ends with a blank ", "'quoted'", ""})
        EXPECT_EQ(parse_invitation(invitation_with(password) + "\r\n").password, password);
}

TEST(Invitation, ALineBreakInAGeneratedPasswordIsNoticed) {
    const std::string secret = parse_invitation(invitation_with("x")).secret;
    const std::string line = to_text({secret, "ha_replicator", make_password()});
    EXPECT_FALSE(may_be_cut_off(parse_invitation(line)));
    for (const std::size_t rest : {1U, 40U, 64U})
        EXPECT_TRUE(may_be_cut_off(parse_invitation(std::string(line).insert(line.size() - rest, "\n")))) << rest;
    EXPECT_FALSE(may_be_cut_off({secret, "ha_replicator", "chosen"}));
    EXPECT_FALSE(may_be_cut_off({secret, "replicator", "abc123"}));
}

TEST(Invitation, ARefusalNamesTheCause) {
    const std::string line = invitation_with("x"), prefix = "invalid invitation: it ";
    EXPECT_EQ(refusal_of_invitation("hello"), prefix + "has no line with \"cluster=\"");
    EXPECT_EQ(refusal_of_invitation(line.substr(0, 80) + "\n" + line.substr(80)),
              prefix + "is incomplete, or was wrapped over several lines");
    EXPECT_EQ(refusal_of_invitation(line.substr(0, 60) + line.substr(61)),
              prefix + "has a damaged value after \"cluster=\" or \"secret=\"");
    EXPECT_EQ(refusal_of_invitation(line + std::string(20'000, 'x')), prefix + "is larger than 16384 bytes");
}

} // namespace

} // namespace pg_ha::cli
