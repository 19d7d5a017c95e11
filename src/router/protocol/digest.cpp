// SPDX-License-Identifier: PostgreSQL
#include "digest.hpp"

#include <openssl/evp.h>

#include <memory>
#include <stdexcept>

namespace pg_ha::router {

Digest digest_of(std::initializer_list<std::string_view> parts) {
    static const EVP_MD *const algorithm = EVP_MD_fetch(nullptr, "SHA256", nullptr);
    const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
    bool works = context && EVP_DigestInit_ex(context.get(), algorithm, nullptr) == 1;
    for (const std::string_view part : parts) {
        const std::size_t size = part.size();
        works = works && EVP_DigestUpdate(context.get(), &size, sizeof(size)) == 1 &&
                EVP_DigestUpdate(context.get(), part.data(), size) == 1;
    }
    Digest result{};
    if (!works || EVP_DigestFinal_ex(context.get(), result.data(), nullptr) != 1)
        throw std::runtime_error("OpenSSL could not compute a digest");
    return result;
}

} // namespace pg_ha::router
