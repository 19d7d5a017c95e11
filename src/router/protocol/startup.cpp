// SPDX-License-Identifier: PostgreSQL
#include "startup.hpp"

#include "core/release.hpp"
#include "os/strings.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

constexpr std::uint32_t protocol_3_0 = 0x30000;
constexpr std::uint32_t protocol_3_2 = 0x30002;
constexpr std::size_t postgres_startup_bytes_max = 10004;
constexpr std::uint32_t cancel_code = 80877102;
constexpr std::uint32_t tls_code = 80877103;
constexpr std::uint32_t gss_code = 80877104;
constexpr std::size_t name_bytes_max = 63;

StartupPacket invalid_packet(std::string message, std::string hint = "") {
    return {.kind = StartupPacket::Kind::invalid, .error = {"08P01", std::move(message), "", std::move(hint)}};
}

// PostgreSQL accepts these, and their unambiguous prefixes, for false.
bool means_false(std::string_view value) {
    const std::string text = os::lower_case(std::string(value));
    return text.starts_with('f') || text.starts_with('n') || text.starts_with("of") || text == "0";
}

StartupPacket parse_login(std::uint32_t version, std::string_view rest) {
    if (!rest.ends_with('\0'))
        return invalid_packet("invalid startup packet layout");
    rest.remove_suffix(1);
    StartupPacket packet{.kind = StartupPacket::Kind::login};
    packet.parameters.reserve(rest.size());
    std::string unknown_options;
    std::uint32_t unknown_count = 0;
    while (!rest.empty()) {
        const std::string_view name = take_string(rest);
        if (name.empty() || rest.find('\0') == std::string_view::npos)
            return invalid_packet("invalid startup packet layout");
        const std::string_view value = take_string(rest);
        if (name.starts_with("_pq_.")) {
            unknown_options += zero_terminated(name);
            unknown_count++;
            continue;
        }
        packet.parameters.append(name.data(), name.size() + value.size() + 2);
        if (name == "user")
            packet.user = value.substr(0, name_bytes_max);
        else if (name == "replication")
            packet.replication = !means_false(value);
    }
    packet.takes_long_key = version >= protocol_3_2;
    const std::uint32_t spoken = packet.takes_long_key ? protocol_3_2 : protocol_3_0;
    if (version != spoken || unknown_count > 0) {
        std::string body;
        routing::encode(body, spoken);
        routing::encode(body, unknown_count);
        put_message(packet.negotiation, 'v', body + unknown_options);
    }
    return packet;
}

StartupPacket parse_packet_body(std::string_view body) {
    std::uint32_t code = 0;
    routing::decode(body, code);
    if (code == tls_code && body.empty())
        return {.kind = StartupPacket::Kind::tls_request};
    if (code == gss_code && body.empty())
        return {.kind = StartupPacket::Kind::gss_request};
    if (std::uint64_t key = 0; code == cancel_code) {
        if (!routing::decode(body, key) || !routing::ClientFacts{body}.is_understood())
            return {.kind = StartupPacket::Kind::garbage};
        return {.kind = StartupPacket::Kind::cancel, .cancel_key = key, .cancel_tail = std::string(body)};
    }
    if (code >> 16 != protocol_3_0 >> 16)
        return {.kind = StartupPacket::Kind::invalid,
                .error = {"0A000", "unsupported frontend protocol", "", "pg_ha_router supports 3.0 and 3.2."}};
    return parse_login(code, body);
}

} // namespace

StartupPacket parse_startup(std::string_view bytes) {
    std::uint32_t size = 0;
    if (!routing::decode(bytes, size))
        return {};
    if (size < 2 * sizeof(size) || size > postgres_startup_bytes_max)
        return {.kind = StartupPacket::Kind::garbage};
    if (size > startup_bytes_max)
        return invalid_packet("invalid length of startup packet",
                              "The limit of pg_ha_router is " + std::to_string(startup_bytes_max) + " bytes.");
    if (bytes.size() < size - sizeof(size))
        return {};
    StartupPacket packet = parse_packet_body(bytes.substr(0, size - sizeof(size)));
    packet.size = size;
    return packet;
}

std::optional<std::string_view> find_parameter(std::string_view parameters, std::string_view name) {
    std::optional<std::string_view> found;
    while (!parameters.empty()) {
        const bool matches = take_string(parameters) == name;
        if (const std::string_view value = take_string(parameters); matches)
            found = value;
    }
    return found;
}

PoolName pool_name_of(std::string_view parameters) {
    const std::string role(find_parameter(parameters, "user").value_or("").substr(0, name_bytes_max));
    const std::string database(find_parameter(parameters, "database").value_or("").substr(0, name_bytes_max));
    return {database.empty() ? role : database, role};
}

std::string tls_request() {
    std::string packet;
    routing::encode(packet, std::uint32_t{8});
    routing::encode(packet, tls_code);
    return packet;
}

std::string greeting(std::string_view parameters, const routing::Request &request, const Channel &channel) {
    const std::string options = std::string(parameters) + zero_terminated(routing::startup_option) + '\0' + '\0';
    std::string out;
    routing::encode(out, static_cast<std::uint32_t>(2 * sizeof(std::uint32_t) + options.size()));
    routing::encode(out, protocol_3_0);
    out += options;
    std::string encoded;
    routing::encode_fields(encoded, request);
    const std::string proof = channel.key ? routing::router_proof(*channel.key, channel.binding, encoded) : "";
    put_routing(out, routing::Hello{encoded, proof, routing::own_capabilities, channel.answer_key, library_version});
    return out;
}

Welcomed read_welcome(const Piece &piece, const Channel &channel) {
    if (piece.type == 'E')
        return {.error = read_error(piece.body())};
    routing::Welcome welcome;
    if (piece.type != routing::message_type || !routing::decode_message(piece.body(), welcome))
        return {.error = Error{"08001", "the server does not accept pg_ha_router", "",
                               "It needs pg_ha 1.6 or later, with pg_ha.routers = on."}};
    if (channel.key && !routing::same_secret(welcome.proof, routing::server_proof(*channel.key, channel.binding)))
        return {.error = Error{"08001", "the server could not prove that it has the router key"}};
    if (routing::is_too_old(welcome.capabilities))
        return {.error = Error{"08004", too_old("the server", "1.3 or earlier"), "", too_old_hint}};
    if ((welcome.capabilities & ~routing::own_capabilities) != 0)
        return {.error = Error{"08001", "the server uses a capability that pg_ha_router has not announced", "",
                               "Install the server's release of pg_ha_router."}};
    if (!channel.cluster.empty() && welcome.cluster != channel.cluster)
        return {.error = Error{"08001", "the server belongs to another cluster"}};
    return {std::string(welcome.cluster), std::nullopt, welcome.capabilities};
}

} // namespace pg_ha::router
