// SPDX-License-Identifier: PostgreSQL
//
// What a server would know of a client's connection, if no router stood between them.
#pragma once

#include "encoding.hpp"

namespace pg_ha::routing {

// With the four bytes of protocol 3.0, the secret has the 32 bytes that PostgreSQL uses for protocol 3.2.
inline constexpr std::size_t cancel_tail_bytes = 28;

// Its fields are the content of Request::client_facts.
struct ClientFacts {
    // The random end of a long cancel key. It is empty for protocol 3.0.
    std::string_view cancel_tail{};

    // The rest counts only with a proof. The version is a number of the TLS protocol, or 0 without TLS.
    std::uint16_t tls_version = 0;
    std::string_view tls_version_name{};
    std::string_view cipher{};
    std::uint16_t cipher_bits = 0;

    static auto fields(auto &self) {
        return std::tie(self.cancel_tail, self.tls_version, self.tls_version_name, self.cipher, self.cipher_bits);
    }
    [[nodiscard]] bool is_understood() const { return cancel_tail.empty() || cancel_tail.size() == cancel_tail_bytes; }
};

// A server's rules for the TLS of its clients. Zero or an empty text sets no rule.
struct TlsRules {
    std::uint16_t min_version = 0;
    std::uint16_t max_version = 0;
    std::string_view ciphers{};
    std::string_view tls13_ciphers{};
    static auto fields(auto &self) {
        return std::tie(self.min_version, self.max_version, self.ciphers, self.tls13_ciphers);
    }
};

} // namespace pg_ha::routing
