// SPDX-License-Identifier: PostgreSQL
#include "encrypted_answer.hpp"

#include <openssl/evp.h>

#include <array>
#include <cstring>
#include <memory>

namespace pg_ha::routing {

namespace {

constexpr char encryption_marker = '\0';
constexpr std::size_t counter_offset = 1;
constexpr std::size_t tag_offset = counter_offset + sizeof(std::uint64_t);
constexpr int tag_bytes = AnswerCipher::added_bytes - tag_offset;

using CipherContext = std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)>;

const unsigned char *unsigned_bytes(std::string_view text) {
    return reinterpret_cast<const unsigned char *>(text.data());
}

CipherContext new_cipher_context(std::string_view key, bool encrypts) {
    CipherContext context(key.size() == answer_key_bytes ? EVP_CIPHER_CTX_new() : nullptr, EVP_CIPHER_CTX_free);
    if (context && EVP_CipherInit_ex(context.get(), EVP_aes_256_gcm(), nullptr, unsigned_bytes(key), nullptr,
                                     encrypts ? 1 : 0) != 1)
        context.reset();
    return context;
}

// In the context's direction, with the nonce in `header`.
bool apply_cipher(EVP_CIPHER_CTX *context, const char *header, std::string_view input, char *out) {
    std::array<unsigned char, 12> nonce{};
    std::memcpy(nonce.data(), header + counter_offset, sizeof(std::uint64_t));
    int written = 0;
    return context != nullptr && EVP_CipherInit_ex(context, nullptr, nullptr, nullptr, nonce.data(), -1) == 1 &&
           EVP_CipherUpdate(context, reinterpret_cast<unsigned char *>(out), &written, unsigned_bytes(input),
                            static_cast<int>(input.size())) == 1;
}

bool finish_cipher(EVP_CIPHER_CTX *context) {
    std::array<unsigned char, EVP_MAX_BLOCK_LENGTH> rest{};
    int written = 0;
    return EVP_CipherFinal_ex(context, rest.data(), &written) == 1;
}

} // namespace

bool AnswerCipher::encrypt(std::string_view key, std::string_view messages, char *out) {
    if (context_ == nullptr)
        context_ = new_cipher_context(key, true).release();
    count_++;
    out[0] = encryption_marker;
    std::memcpy(out + counter_offset, &count_, sizeof(count_));
    return apply_cipher(context_, out, messages, out + added_bytes) && finish_cipher(context_) &&
           EVP_CIPHER_CTX_ctrl(context_, EVP_CTRL_GCM_GET_TAG, tag_bytes, out + tag_offset) == 1;
}

std::optional<std::string> decrypt_answer(std::string_view key, std::string_view stored) {
    if (!stored.starts_with(encryption_marker))
        return std::string(stored);
    if (stored.size() < AnswerCipher::added_bytes)
        return std::nullopt;
    const CipherContext context = new_cipher_context(key, false);
    std::string tag(stored.substr(tag_offset, tag_bytes));
    std::string messages(stored.size() - AnswerCipher::added_bytes, '\0');
    if (!apply_cipher(context.get(), stored.data(), stored.substr(AnswerCipher::added_bytes), messages.data()) ||
        EVP_CIPHER_CTX_ctrl(context.get(), EVP_CTRL_GCM_SET_TAG, tag_bytes, tag.data()) != 1 ||
        !finish_cipher(context.get()))
        return std::nullopt;
    return messages;
}

} // namespace pg_ha::routing
