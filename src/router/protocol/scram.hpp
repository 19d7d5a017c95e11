// SPDX-License-Identifier: PostgreSQL
//
// The client side of SCRAM-SHA-256 (RFC 5802, RFC 7677). libpq cannot be used: it relays no messages, and accepts a
// ClientKey in place of a password only from version 18 on.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace pg_ha::router {

// Text that is overwritten when it is freed.
class Secret {
public:
    explicit Secret(std::string_view text) : text_(text) {}
    Secret(const Secret &) = default;
    Secret &operator=(const Secret &) = delete;
    ~Secret();
    std::string_view text() const { return text_; }

private:
    std::string text_;
};

// Worth the password at this cluster, until the password is changed.
struct ScramKeys {
    Secret client_key;
    Secret server_key;
};

// The three messages of an exchange, by the router or relayed by it.
struct ScramExchange {
    std::string client_first{}; // without the GS2 header
    std::string server_first{};
    std::string client_final{};
};

// Nothing if the server's message is malformed, or asks for too many iterations.
std::optional<ScramKeys> keys_from_password(std::string_view password, std::string_view server_first);

// The arguments and the result of keys_from_password(), which can take a second.
struct Derivation {
    Secret password;
    std::string server_first;
    std::optional<ScramKeys> keys{};
    void compute();
};

// A role's secret in pg_authid is "SCRAM-SHA-256$iterations:salt$StoredKey:ServerKey".
bool is_scram_secret(std::string_view text);
std::string secret_of(const ScramKeys &keys, std::string_view server_first);

// The server's side of an exchange.
bool answers_challenge(const ScramExchange &exchange, std::string_view binding); // with its nonce and this binding
std::string challenge_for(std::string_view secret, std::string_view client_first, std::string_view nonce);
std::string server_final(const ScramExchange &exchange, const ScramKeys &keys);

// `secret` is "StoredKey:ServerKey". Nothing if the exchange does not belong to it.
std::optional<ScramKeys> keys_from_exchange(const ScramExchange &exchange, std::string_view secret);

// Fills in client_final. `binding` is the GS2 header and the certificate's hash. False if the server's nonce is wrong.
bool answer_challenge(ScramExchange &exchange, const ScramKeys &keys, std::string_view binding);
bool server_is_genuine(const ScramExchange &exchange, const ScramKeys &keys, std::string_view server_final);

// `password` may also be the role's MD5 hash.
std::string md5_response(std::string_view password, std::string_view user, std::string_view salt);
std::string to_base64(std::string_view bytes);

} // namespace pg_ha::router
