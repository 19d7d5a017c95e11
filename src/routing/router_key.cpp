// SPDX-License-Identifier: PostgreSQL
#include "router_key.hpp"

#include "encoding.hpp"
#include "os/descriptor.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <fcntl.h>
#include <sys/stat.h>

namespace pg_ha::routing {

namespace {

constexpr std::size_t key_file_bytes_max = 4096;
constexpr std::size_t keys_max = 4;

template <class... Parts> Key keyed_hash(const Key &key, Parts... parts) {
    std::string input;
    (encode(input, std::string_view(parts)), ...);
    Key hash{};
    if (HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
             reinterpret_cast<const unsigned char *>(input.data()), input.size(), hash.data(), nullptr) == nullptr)
        throw std::runtime_error("OpenSSL could not compute an HMAC");
    return hash;
}

std::string as_text(const Key &key) { return {key.begin(), key.end()}; }

Key parse_key(std::string_view line, std::size_t number) {
    Key key{};
    const std::optional<std::string> bytes = os::from_hex(line);
    if (!bytes || bytes->size() != key.size())
        throw os::TextError("is damaged: line " + std::to_string(number) + " must be 64 hexadecimal digits");
    std::ranges::copy(*bytes, key.begin());
    return key;
}

} // namespace

Key derive_router_key(const Key &cluster_secret) { return keyed_hash(cluster_secret, "pg_ha router key"); }

Key derive_sealing_key(const Key &cluster_secret, std::string_view cluster, std::string_view salt) {
    return keyed_hash(cluster_secret, "pg_ha sealed keys", cluster, salt);
}

std::string key_file_text(const std::vector<Key> &keys) {
    std::string text;
    for (const Key &key : keys)
        text += os::to_hex(key) + '\n';
    return text;
}

std::vector<Key> parse_key_file(std::string_view text) {
    std::vector<Key> keys;
    std::size_t number = 0;
    for (const std::string &written : os::text_lines(text, key_file_bytes_max)) {
        number++;
        if (const std::string_view line = os::trim_blanks(written); !line.empty())
            keys.push_back(parse_key(line, number));
    }
    if (keys.empty())
        throw os::TextError("is empty");
    if (keys.size() > keys_max)
        throw os::TextError("has more than " + std::to_string(keys_max) + " keys");
    return keys;
}

std::vector<Key> read_key_file(const std::string &path) {
    const std::string name = "router key file \"" + path + "\" ";
    const Fd file(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    struct stat status = {};
    if (file.get() < 0 || fstat(file.get(), &status) != 0)
        fail("open router key file", path);
    if (!S_ISREG(status.st_mode))
        throw std::runtime_error(name + "is not a regular file");
    if ((status.st_mode & (S_IRWXO | S_IWGRP)) != 0)
        throw std::runtime_error(name + "must have mode 0640 or less");
    try {
        return parse_key_file(os::read_limited(file.get(), path, key_file_bytes_max));
    } catch (const os::TextError &error) {
        throw std::runtime_error(name + error.what());
    }
}

std::string connection_binding(ssl_st *connection) {
    constexpr std::string_view label = "EXPERIMENTAL-pg_ha-router";
    // Before TLS 1.3, two connections can share the exported value unless they have the extended master secret.
    if (SSL_version(connection) < TLS1_3_VERSION && SSL_get_extms_support(connection) != 1)
        return "";
    Key value{};
    const int exported =
        SSL_export_keying_material(connection, value.data(), value.size(), label.data(), label.size(), nullptr, 0, 0);
    return exported == 1 ? as_text(value) : "";
}

std::string router_proof(const Key &key, std::string_view binding, std::string_view request) {
    return as_text(keyed_hash(key, "router", binding, request));
}

std::string server_proof(const Key &key, std::string_view binding) {
    return as_text(keyed_hash(key, "server", binding));
}

bool same_secret(std::string_view a, std::string_view b) {
    return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

} // namespace pg_ha::routing
