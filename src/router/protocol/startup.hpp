// SPDX-License-Identifier: PostgreSQL
//
// The first packet of a connection, which has no type byte: as a client sends it, and as the router does.
#pragma once

#include "routing/router_key.hpp"
#include "wire.hpp"

namespace pg_ha::router {

// PostgreSQL accepts 10,000 bytes, and the router adds options of its own.
inline constexpr std::size_t startup_bytes_max = 9000;

struct StartupPacket {
    // PostgreSQL answers an invalid packet with an error, and garbage with nothing.
    enum class Kind { incomplete, garbage, invalid, tls_request, gss_request, cancel, login };
    Kind kind = Kind::incomplete;
    std::size_t size = 0;
    Error error{};                // of an invalid one
    std::uint64_t cancel_key = 0; // process ID and secret
    std::string cancel_tail{};    // the rest of a longer secret
    std::string parameters{};     // names and values, without protocol options
    std::string user{};
    bool replication = false;
    bool takes_long_key = false; // the client speaks protocol 3.2
    std::string negotiation{};   // NegotiateProtocolVersion, if the client asks for something else than 3.0 or 3.2
};

StartupPacket parse_startup(std::string_view bytes);

struct PoolName {
    std::string database;
    std::string role;
    auto operator<=>(const PoolName &) const = default;
};

// Both take StartupPacket::parameters. As in PostgreSQL, the last value of a name counts.
std::optional<std::string_view> find_parameter(std::string_view parameters, std::string_view name);
PoolName pool_name_of(std::string_view parameters);

std::string tls_request();

// What the socket layer knows of a new connection to a server.
struct Channel {
    std::string binding{};          // of TLS; empty without
    std::string certificate_hash{}; // of the server's, for SCRAM; empty without TLS
    std::optional<routing::Key> key{};
    std::string cluster{};      // that the server must belong to; empty: any
    routing::ConnectionId id{}; // random
    std::string nonce{};        // random and printable
    std::string answer_key{};   // random
};

// The startup packet and the Hello.
std::string greeting(std::string_view parameters, const routing::Request &request, const Channel &channel);

// Checks the server's first message, and returns its cluster. Nothing may be sent before this has succeeded.
struct Welcomed {
    std::string cluster{};
    std::optional<Error> error{};
    routing::Capabilities capabilities = 0;
};
Welcomed read_welcome(const Piece &piece, const Channel &channel);

} // namespace pg_ha::router
