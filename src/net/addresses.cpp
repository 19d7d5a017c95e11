// SPDX-License-Identifier: PostgreSQL
//
// Addresses as people write them.  Whatever is not clearly an address is refused, never guessed.
#include "addresses.hpp"

#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <charconv>

namespace pg_ha {

namespace {

std::optional<std::uint16_t> parse_port(const std::string &text) {
    std::uint16_t port = 0; // stays 0 if the number is too large
    const char *end = text.data() + text.size();
    if (text.size() > 5 || std::from_chars(text.data(), end, port).ptr != end || port == 0)
        return std::nullopt;
    return port;
}

bool plain_host(const std::string &host) {
    return !host.empty() && host.size() <= 127 && host.find_first_of(" \t\r\n'\"[]/,=") == std::string::npos;
}

std::optional<Endpoint> parse_endpoint(const std::string &text, std::uint16_t default_port) {
    std::string host = text;
    std::string port;
    bool has_port = false;
    if (text[0] == '[') {
        const std::size_t close = text.find(']');
        if (close == std::string::npos)
            return std::nullopt;
        host = text.substr(1, close - 1);
        const std::string rest = text.substr(close + 1);
        if (!rest.empty() && rest[0] != ':')
            return std::nullopt;
        has_port = !rest.empty();
        port = has_port ? rest.substr(1) : "";
    } else if (const std::size_t colon = text.find(':'); colon != std::string::npos) {
        host = text.substr(0, colon);
        port = text.substr(colon + 1);
        has_port = true;
    }
    if (!plain_host(host))
        return std::nullopt;
    if (!has_port)
        return Endpoint{host, default_port};
    const auto number = parse_port(port);
    return number ? std::optional(Endpoint{host, *number}) : std::nullopt;
}

} // namespace

std::vector<std::string> split_list(const std::string &text) {
    std::vector<std::string> parts;
    for (const std::string &part : os::split(text, ','))
        parts.emplace_back(os::trim_blanks(os::trim(part)));
    std::erase(parts, "");
    return parts;
}

std::optional<std::vector<Endpoint>> parse_peers(const std::string &text, std::uint16_t default_port) {
    std::vector<Endpoint> peers;
    for (const std::string &part : split_list(text)) {
        const auto endpoint = parse_endpoint(part, default_port);
        if (!endpoint)
            return std::nullopt;
        peers.push_back(*endpoint);
    }
    return peers;
}

bool is_network(const std::string &text) {
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos)
        return false;
    const std::string address = text.substr(0, slash), bits = text.substr(slash + 1);
    unsigned char parsed[16];
    const int most = ::inet_pton(AF_INET, address.c_str(), parsed) == 1 ? 32 : ::inet_pton(AF_INET6, address.c_str(), parsed) == 1 ? 128
                                                                                                                                   : -1;
    return !bits.empty() && bits.size() <= 3 && bits.find_first_not_of("0123456789") == std::string::npos && std::stoi(bits) <= most;
}

bool network_contains(const std::string &outer, const std::string &inner) {
    const auto prefix_of = [](const std::string &network) {
        const std::size_t slash = network.find('/');
        const bool ipv6 = network.find(':') != std::string::npos;
        unsigned char bytes[16] = {};
        ::inet_pton(ipv6 ? AF_INET6 : AF_INET, network.substr(0, slash).c_str(), bytes);
        std::vector<bool> bits = {ipv6};
        for (int bit = 0, count = std::stoi(network.substr(slash + 1)); bit < count; bit++)
            bits.push_back((bytes[bit / 8] >> (7 - bit % 8) & 1) != 0);
        return bits;
    };
    if (!is_network(outer) || !is_network(inner))
        return false;
    const std::vector<bool> wide = prefix_of(outer), narrow = prefix_of(inner);
    return wide.size() <= narrow.size() && std::equal(wide.begin(), wide.end(), narrow.begin());
}

} // namespace pg_ha
