// SPDX-License-Identifier: PostgreSQL
//
// The rows in a commit mark can be read only with the connection's key.
#include "routing/encrypted_answer.hpp"

#include <gtest/gtest.h>

namespace pg_ha::routing {
namespace {

constexpr std::string_view answer_key = "0123456789abcdef0123456789abcdef";
constexpr std::string_view answer_rows = "D and a token that no table has";

std::string encrypted_rows() {
    static AnswerCipher cipher;
    std::string stored(answer_rows.size() + AnswerCipher::added_bytes, 'x');
    EXPECT_TRUE(cipher.encrypt(answer_key, answer_rows, stored.data()));
    return stored;
}

TEST(EncryptedAnswer, EqualRowsAreStoredDifferently) {
    const std::string first = encrypted_rows();
    const std::string second = encrypted_rows();
    EXPECT_NE(first.substr(AnswerCipher::added_bytes), second.substr(AnswerCipher::added_bytes));
    EXPECT_EQ(decrypt_answer(answer_key, first), answer_rows);
    EXPECT_EQ(decrypt_answer(answer_key, second), answer_rows);
}

TEST(EncryptedAnswer, AnotherKeyReadsNothing) {
    EXPECT_FALSE(decrypt_answer(std::string(answer_key_bytes, 'k'), encrypted_rows()));
    EXPECT_FALSE(decrypt_answer("", encrypted_rows()));
}

TEST(EncryptedAnswer, EachAnswerIsReadableAlone) {
    for (int i = 0; i < 200; i++)
        ASSERT_EQ(decrypt_answer(answer_key, encrypted_rows()), answer_rows) << i;
}

TEST(EncryptedAnswer, ACutHeaderIsUnreadable) {
    for (std::size_t size = 1; size < AnswerCipher::added_bytes; size++)
        EXPECT_FALSE(decrypt_answer(answer_key, encrypted_rows().substr(0, size))) << size;
}

TEST(EncryptedAnswer, AnAnswerWithoutRowsNeedsNoKey) { EXPECT_EQ(decrypt_answer("", "C tag"), "C tag"); }

} // namespace
} // namespace pg_ha::routing
