// SPDX-License-Identifier: PostgreSQL
//
// The stored bytes are a marker, the position in the key stream, and the encryption of eight zeros and the messages.
#include "encrypted_answer.hpp"

#include "encoding.hpp"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <endian.h>
#include <memory>

namespace pg_ha::routing {

namespace {

constexpr char encryption_marker = '\0'; // the type of no message
constexpr std::string_view key_check("\0\0\0\0\0\0\0\0", 8);
constexpr std::size_t cipher_block_bytes = 16;

using CipherContext = std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)>;

CipherContext new_key_stream(std::string_view key, std::uint64_t first_block) {
    const std::array<std::uint64_t, 2> counter = {0, htobe64(first_block)};
    CipherContext context(key.size() == answer_key_bytes ? EVP_CIPHER_CTX_new() : nullptr, EVP_CIPHER_CTX_free);
    if (context && EVP_EncryptInit_ex(context.get(), EVP_aes_256_ctr(), nullptr,
                                      reinterpret_cast<const unsigned char *>(key.data()),
                                      reinterpret_cast<const unsigned char *>(counter.data())) != 1)
        context.reset();
    return context;
}

bool apply_key_stream(EVP_CIPHER_CTX *context, char *data, std::size_t size) {
    auto *bytes = reinterpret_cast<unsigned char *>(data);
    int written = 0;
    return context != nullptr && EVP_EncryptUpdate(context, bytes, &written, bytes, static_cast<int>(size)) == 1;
}

} // namespace

bool AnswerCipher::encrypt(std::string_view key, std::string_view messages, char *out) {
    if (position_ == 0)
        context_ = new_key_stream(key, 0).release();
    const std::uint64_t position = htobe64(position_);
    out[0] = encryption_marker;
    std::memcpy(out + 1, &position, sizeof(position));
    char *secret = out + 1 + sizeof(position);
    std::ranges::copy(messages, std::ranges::copy(key_check, secret).out);
    position_ += key_check.size() + messages.size();
    return apply_key_stream(context_, secret, key_check.size() + messages.size());
}

std::optional<std::string> decrypt_answer(std::string_view key, std::string_view stored) {
    if (!stored.starts_with(encryption_marker))
        return std::string(stored);
    stored.remove_prefix(1);
    std::uint64_t position = 0;
    if (!decode(stored, position))
        return std::nullopt;
    const std::size_t skipped = position % cipher_block_bytes;
    std::string blocks = std::string(skipped, '\0').append(stored);
    if (!apply_key_stream(new_key_stream(key, position / cipher_block_bytes).get(), blocks.data(), blocks.size()) ||
        blocks.compare(skipped, key_check.size(), key_check) != 0)
        return std::nullopt;
    return blocks.substr(skipped + key_check.size());
}

} // namespace pg_ha::routing
