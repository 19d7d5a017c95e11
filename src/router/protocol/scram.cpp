// SPDX-License-Identifier: PostgreSQL
#include "scram.hpp"

#include "routing/router_key.hpp"

#include <boost/algorithm/hex.hpp>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stringprep.h>

#include <charconv>
#include <cstring>
#include <stdexcept>

namespace pg_ha::router {

namespace {

constexpr std::size_t key_bytes = 32;
constexpr int iterations_max = 10000000; // other logins wait for the derivation

const unsigned char *bytes_of(std::string_view text) { return reinterpret_cast<const unsigned char *>(text.data()); }
unsigned char *room_in(std::string &text) { return reinterpret_cast<unsigned char *>(text.data()); }
int length_of(std::string_view text) { return static_cast<int>(text.size()); }

Secret take_secret(std::string &text) {
    Secret secret(text);
    OPENSSL_cleanse(text.data(), text.size());
    return secret;
}

Secret hmac(std::string_view key, std::string_view text) {
    std::string hash(key_bytes, '\0');
    if (HMAC(EVP_sha256(), key.data(), length_of(key), bytes_of(text), text.size(), room_in(hash), nullptr) == nullptr)
        throw std::runtime_error("OpenSSL could not compute an HMAC");
    return take_secret(hash);
}

// Empty if OpenSSL lacks the algorithm, as it lacks MD5 in FIPS mode.
std::string digest(const EVP_MD *algorithm, std::string_view text) {
    std::string hash(EVP_MAX_MD_SIZE, '\0');
    unsigned size = 0;
    EVP_Digest(text.data(), text.size(), room_in(hash), &size, algorithm, nullptr);
    hash.resize(size);
    return hash;
}

Secret exclusive_or(std::string_view a, std::string_view b) {
    std::string result(a.substr(0, b.size()));
    for (std::size_t i = 0; i < result.size(); i++)
        result[i] = static_cast<char>(result[i] ^ b[i]);
    return take_secret(result);
}

// Empty if it is malformed.
std::string from_base64(std::string_view text) {
    std::string bytes(text.size(), '\0');
    const int size = text.empty() ? 0 : EVP_DecodeBlock(room_in(bytes), bytes_of(text), length_of(text));
    const int padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
    bytes.resize(static_cast<std::size_t>(std::max(size - padding, 0)));
    return bytes;
}

std::string_view attribute(std::string_view message, char name) {
    while (!message.empty()) {
        const std::string_view part = message.substr(0, message.find(','));
        if (part.size() >= 2 && part[0] == name && part[1] == '=')
            return part.substr(2);
        message.remove_prefix(std::min(part.size() + 1, message.size()));
    }
    return {};
}

std::string auth_message(const ScramExchange &exchange) {
    return exchange.client_first + "," + exchange.server_first + "," +
           exchange.client_final.substr(0, exchange.client_final.rfind(",p="));
}

// As in PostgreSQL, a password that SASLprep rejects is used as it is.
Secret normalized(std::string_view password) {
    const Secret original(password);
    char *prepared = nullptr;
    if (stringprep_profile(original.text().data(), &prepared, "SASLprep", STRINGPREP_NO_UNASSIGNED) != STRINGPREP_OK)
        return original;
    Secret result(prepared[0] != '\0' ? std::string_view(prepared) : password);
    OPENSSL_cleanse(prepared, std::strlen(prepared));
    std::free(prepared);
    return result;
}

std::string md5_text(std::string_view text) { return boost::algorithm::hex_lower(digest(EVP_md5(), text)); }

} // namespace

Secret::~Secret() { OPENSSL_cleanse(text_.data(), text_.size()); }

std::optional<ScramKeys> keys_from_password(std::string_view password, std::string_view server_first) {
    const std::string salt = from_base64(attribute(server_first, 's'));
    const std::string_view count = attribute(server_first, 'i');
    int iterations = 0;
    std::from_chars(count.data(), count.data() + count.size(), iterations);
    const Secret prepared = normalized(password);
    std::string derived(key_bytes, '\0');
    if (salt.empty() || iterations < 1 || iterations > iterations_max ||
        PKCS5_PBKDF2_HMAC(prepared.text().data(), length_of(prepared.text()), bytes_of(salt), length_of(salt),
                          iterations, EVP_sha256(), length_of(derived), room_in(derived)) != 1)
        return std::nullopt;
    const Secret salted = take_secret(derived);
    return ScramKeys{hmac(salted.text(), "Client Key"), hmac(salted.text(), "Server Key")};
}

void Derivation::compute() {
    if (const std::optional<ScramKeys> derived = keys_from_password(password.text(), server_first))
        keys.emplace(*derived);
}

bool is_scram_secret(std::string_view text) {
    std::string separators(text);
    std::erase_if(separators, [](char c) { return c != '$' && c != ':'; });
    return text.starts_with("SCRAM-SHA-256$") && separators == "$:$:" &&
           from_base64(text.substr(text.rfind(':') + 1)).size() == key_bytes;
}

std::string secret_of(const ScramKeys &keys, std::string_view server_first) {
    std::string secret = "SCRAM-SHA-256$";
    secret.append(attribute(server_first, 'i')).append(":").append(attribute(server_first, 's')).append("$");
    return secret + to_base64(digest(EVP_sha256(), keys.client_key.text())) + ":" + to_base64(keys.server_key.text());
}

bool answers_challenge(const ScramExchange &exchange, std::string_view binding) {
    return exchange.client_final.starts_with("c=" + to_base64(binding) +
                                             ",r=" + std::string(attribute(exchange.server_first, 'r')) + ",");
}

std::string challenge_for(std::string_view secret, std::string_view client_first, std::string_view nonce) {
    const std::string_view cost = secret.substr(0, secret.rfind('$')).substr(secret.find('$') + 1);
    std::string challenge = "r=";
    challenge.append(attribute(client_first, 'r')).append(nonce);
    challenge.append(",s=").append(cost.substr(cost.find(':') + 1));
    return challenge.append(",i=").append(cost.substr(0, cost.find(':')));
}

std::string server_final(const ScramExchange &exchange, const ScramKeys &keys) {
    return "v=" + to_base64(hmac(keys.server_key.text(), auth_message(exchange)).text());
}

std::optional<ScramKeys> keys_from_exchange(const ScramExchange &exchange, std::string_view secret) {
    const std::size_t colon = secret.find(':');
    if (colon == std::string_view::npos)
        return std::nullopt;
    const std::string stored_key = from_base64(secret.substr(0, colon));
    const Secret client_key = exclusive_or(from_base64(attribute(exchange.client_final, 'p')),
                                           hmac(stored_key, auth_message(exchange)).text());
    if (stored_key.empty() || digest(EVP_sha256(), client_key.text()) != stored_key)
        return std::nullopt;
    return ScramKeys{client_key, Secret(from_base64(secret.substr(colon + 1)))};
}

bool answer_challenge(ScramExchange &exchange, const ScramKeys &keys, std::string_view binding) {
    const std::string_view nonce = attribute(exchange.server_first, 'r');
    const std::string_view own_nonce = attribute(exchange.client_first, 'r');
    if (!nonce.starts_with(own_nonce) || nonce == own_nonce)
        return false;
    exchange.client_final = "c=" + to_base64(binding) + ",r=" + std::string(nonce);
    const Secret signature = hmac(digest(EVP_sha256(), keys.client_key.text()), auth_message(exchange));
    exchange.client_final += ",p=" + to_base64(exclusive_or(keys.client_key.text(), signature.text()).text());
    return true;
}

bool server_is_genuine(const ScramExchange &exchange, const ScramKeys &keys, std::string_view server_final) {
    return routing::same_secret(from_base64(attribute(server_final, 'v')),
                                hmac(keys.server_key.text(), auth_message(exchange)).text());
}

std::string md5_response(std::string_view password, std::string_view user, std::string_view salt) {
    if (password.size() == 35 && password.starts_with("md5") &&
        password.find_first_not_of("0123456789abcdef", 3) == std::string_view::npos)
        return "md5" + md5_text(std::string(password.substr(3)).append(salt));
    std::string salted(password);
    salted += user;
    return "md5" + md5_text(md5_text(take_secret(salted).text()) + std::string(salt));
}

std::string to_base64(std::string_view bytes) {
    std::string text(4 * ((bytes.size() + 2) / 3) + 1, '\0');
    text.resize(static_cast<std::size_t>(EVP_EncodeBlock(room_in(text), bytes_of(bytes), length_of(bytes))));
    return text;
}

} // namespace pg_ha::router
