// SPDX-License-Identifier: PostgreSQL
//
// Authenticated encryption (AES-256-GCM) of what one member hands to another through a peer that neither trusts.
#pragma once

#include "router_key.hpp"

#include <optional>

struct evp_cipher_ctx_st;

namespace pg_ha::routing {

// It has no destructor and throws nothing, so a backend can keep one until it exits. False means that OpenSSL failed.
class Sealer {
public:
    // A counter as the nonce, and the authentication tag.
    static constexpr std::size_t added_bytes = 12 + 16;

    // No other Sealer may ever have the same key.
    bool set_key(const Key &key);

    // Writes text.size() + added_bytes to `out`.
    bool seal(std::string_view text, char *out);

private:
    evp_cipher_ctx_st *context_ = nullptr;
    std::uint64_t count_ = 0;
};

// Returns nothing if the key is wrong, or if any byte has changed.
std::optional<std::string> unseal(const Key &key, std::string_view sealed);

} // namespace pg_ha::routing
