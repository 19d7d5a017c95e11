// SPDX-License-Identifier: PostgreSQL
#include "sealing.hpp"

#include <openssl/evp.h>

#include <cstring>
#include <memory>

namespace pg_ha::routing {

namespace {

constexpr int seal_nonce_bytes = 12;
constexpr int seal_tag_bytes = Sealer::added_bytes - seal_nonce_bytes;

// In the context's direction. GCM writes nothing at the end.
bool run_gcm(EVP_CIPHER_CTX *context, std::string_view input, char *out) {
    auto *output = reinterpret_cast<unsigned char *>(out);
    int written = 0;
    return EVP_CipherUpdate(context, output, &written, reinterpret_cast<const unsigned char *>(input.data()),
                            static_cast<int>(input.size())) == 1 &&
           EVP_CipherFinal_ex(context, output, &written) == 1;
}

} // namespace

bool Sealer::set_key(const Key &key) {
    context_ = context_ != nullptr ? context_ : EVP_CIPHER_CTX_new();
    return context_ != nullptr && EVP_EncryptInit_ex(context_, EVP_aes_256_gcm(), nullptr, key.data(), nullptr) == 1;
}

bool Sealer::seal(std::string_view text, char *out) {
    count_++;
    std::memset(out, 0, seal_nonce_bytes);
    std::memcpy(out, &count_, sizeof(count_));
    return context_ != nullptr &&
           EVP_EncryptInit_ex(context_, nullptr, nullptr, nullptr, reinterpret_cast<unsigned char *>(out)) == 1 &&
           run_gcm(context_, text, out + added_bytes) &&
           EVP_CIPHER_CTX_ctrl(context_, EVP_CTRL_GCM_GET_TAG, seal_tag_bytes, out + seal_nonce_bytes) == 1;
}

std::optional<std::string> unseal(const Key &key, std::string_view sealed) {
    const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> context(EVP_CIPHER_CTX_new(),
                                                                                  EVP_CIPHER_CTX_free);
    if (!context || sealed.size() < Sealer::added_bytes)
        return std::nullopt;
    std::string tag(sealed.substr(seal_nonce_bytes, seal_tag_bytes));
    std::string text(sealed.size() - Sealer::added_bytes, '\0');
    if (EVP_DecryptInit_ex(context.get(), EVP_aes_256_gcm(), nullptr, key.data(),
                           reinterpret_cast<const unsigned char *>(sealed.data())) != 1 ||
        EVP_CIPHER_CTX_ctrl(context.get(), EVP_CTRL_GCM_SET_TAG, seal_tag_bytes, tag.data()) != 1 ||
        !run_gcm(context.get(), sealed.substr(Sealer::added_bytes), text.data()))
        return std::nullopt;
    return text;
}

} // namespace pg_ha::routing
