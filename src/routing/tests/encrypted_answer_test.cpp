// SPDX-License-Identifier: PostgreSQL
//
// The rows in a commit mark can be read only whole, and only with the connection's key.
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

TEST(EncryptedAnswer, DamageIsDetected) {
    const std::string stored = encrypted_rows();
    for (std::size_t i = 1; i < stored.size(); i++) {
        std::string changed = stored;
        changed[i] ^= 1;
        EXPECT_FALSE(decrypt_answer(answer_key, changed)) << i;
        EXPECT_FALSE(decrypt_answer(answer_key, stored.substr(0, i))) << i;
    }
}

TEST(EncryptedAnswer, AnAnswerWithoutRowsNeedsNoKey) { EXPECT_EQ(decrypt_answer("", "C tag"), "C tag"); }

} // namespace
} // namespace pg_ha::routing
