// SPDX-License-Identifier: PostgreSQL
//
// The router key, with which a router may name its client's address and the certificate that the client saw.
// Its holder can thus pass a "trust" line of pg_hba.conf for any address but loopback. It does not open pg_ha.port.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

struct ssl_st;

namespace pg_ha::routing {

using Key = std::array<std::uint8_t, 32>;

Key derive_router_key(const Key &cluster_secret);

// For routing::SealedKeys. It does not follow from the router key.
Key derive_sealing_key(const Key &cluster_secret, std::string_view cluster, std::string_view salt);

// A key file has one to four lines of 64 hexadecimal digits. A router uses the first key, and a server accepts each.
std::string key_file_text(const std::vector<Key> &keys);
std::vector<Key> parse_key_file(std::string_view text);  // throws os::TextError, which never quotes the text
std::vector<Key> read_key_file(const std::string &path); // throws std::runtime_error

// A value that only the two ends of this TLS connection know. Empty if OpenSSL fails.
std::string connection_binding(ssl_st *connection);

// The two proofs differ, so neither can be sent back as the other, and both are valid on one connection only.
std::string router_proof(const Key &key, std::string_view binding, std::string_view request);
std::string server_proof(const Key &key, std::string_view binding);

bool same_secret(std::string_view a, std::string_view b); // in constant time

} // namespace pg_ha::routing
