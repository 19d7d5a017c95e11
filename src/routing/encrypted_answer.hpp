// SPDX-License-Identifier: PostgreSQL
//
// The end of an answer that has result rows, as a commit mark stores it. Rows may have data that is in no table, so
// they must never be readable in the WAL. The key is random for each connection, and only its two ends have it. The
// server that finds the mark passes these bytes on unread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

struct evp_cipher_ctx_st;

namespace pg_ha::routing {

inline constexpr std::size_t answer_key_bytes = 32;

// AES-256-CTR, with one key stream for all answers. It authenticates nothing: the WAL has a checksum, and whoever can
// write it can forge the commit itself. It has no destructor and throws nothing, so a backend can keep one until it
// exits.
class AnswerCipher {
public:
    static constexpr std::size_t added_bytes = 17;

    // Writes messages.size() + added_bytes to `out`. All calls must have the same key. False if OpenSSL fails.
    bool encrypt(std::string_view key, std::string_view messages, char *out);

private:
    evp_cipher_ctx_st *context_ = nullptr;
    std::uint64_t position_ = 0;
};

// Returns unencrypted messages as they are, and nothing if the key is wrong.
std::optional<std::string> decrypt_answer(std::string_view key, std::string_view stored);

} // namespace pg_ha::routing
