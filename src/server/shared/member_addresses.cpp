// SPDX-License-Identifier: PostgreSQL
//
// A backup has neither the secret nor the state, so it cannot query the cluster.  It knows the members from the file
// pg_ha.members and from pg_ha.peers, and tests only whether their pg_ha ports accept a TCP connection.
#include "core/address_text.hpp"
#include "driver/state_file.hpp"
#include "os/descriptor.hpp"
#include "net/addresses.hpp"
#include "net/member_request.hpp"

#include "guc.hpp"
#include "member_addresses.hpp"

extern "C" {
#include "access/xlog.h"
#include "catalog/pg_control.h"
#include "postmaster/postmaster.h"
}

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <ifaddrs.h>
#include <memory>
#include <netdb.h>
#include <openssl/sha.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

namespace pg_ha {

namespace {

constexpr int probe_timeout_ms = 2000;

using ResolvedAddresses = std::unique_ptr<addrinfo, decltype(&freeaddrinfo)>;

// Null if the name does not resolve.
ResolvedAddresses resolve_endpoint(const Endpoint &endpoint) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    addrinfo *found = nullptr;
    if (getaddrinfo(endpoint.host.c_str(), std::to_string(endpoint.port).c_str(), &hints, &found) != 0)
        found = nullptr;
    return {found, freeaddrinfo};
}

bool interface_has(const ifaddrs &interface, const sockaddr &address) {
    if (interface.ifa_addr == nullptr || interface.ifa_addr->sa_family != address.sa_family)
        return false;
    if (address.sa_family == AF_INET6)
        return IN6_ARE_ADDR_EQUAL(&reinterpret_cast<const sockaddr_in6 *>(interface.ifa_addr)->sin6_addr,
                                  &reinterpret_cast<const sockaddr_in6 &>(address).sin6_addr);
    const in_addr_t wanted = reinterpret_cast<const sockaddr_in &>(address).sin_addr.s_addr;
    // Debian resolves the host's own name to 127.0.1.1, which no interface lists.
    return ntohl(wanted) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET ||
           reinterpret_cast<const sockaddr_in *>(interface.ifa_addr)->sin_addr.s_addr == wanted;
}

// A trial bind() would not do: hosts with a virtual IP often set ip_nonlocal_bind.
bool is_own_endpoint(const Endpoint &endpoint, int own_port) {
    if (endpoint.port != own_port)
        return false;
    ifaddrs *first = nullptr;
    if (getifaddrs(&first) != 0)
        fail("list the network interfaces for", endpoint.host);
    const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> interfaces(first, freeifaddrs);
    const ResolvedAddresses addresses = resolve_endpoint(endpoint);
    for (const addrinfo *address = addresses.get(); address != nullptr; address = address->ai_next)
        for (const ifaddrs *interface = first; interface != nullptr; interface = interface->ifa_next)
            if (interface_has(*interface, *address->ai_addr))
                return true;
    return false;
}

// Returns 0, or the errno of the failed connection.
int try_connect(const addrinfo &address) {
    const Fd fd(socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (fd.get() < 0)
        return errno;
    if (connect(fd.get(), address.ai_addr, address.ai_addrlen) == 0)
        return 0;
    if (errno != EINPROGRESS)
        return errno;
    pollfd writable{fd.get(), POLLOUT, 0};
    if (poll(&writable, 1, probe_timeout_ms) != 1)
        return ETIMEDOUT;
    int error = 0;
    socklen_t size = sizeof(error);
    return getsockopt(fd.get(), SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? error : errno;
}

OtherMembers probe_member(const Endpoint &peer) {
    const ResolvedAddresses addresses = resolve_endpoint(peer);
    bool refused = false;
    for (const addrinfo *address = addresses.get(); address != nullptr; address = address->ai_next) {
        const int error = try_connect(*address);
        if (error == 0)
            return OtherMembers::running;
        refused = refused || error == ECONNREFUSED;
    }
    return refused ? OtherMembers::none : OtherMembers::unknown;
}

// Only the physical copies of a database share this random number, which initdb has made. So observers recognize each
// other without a secret that an operator would have to install.
SecretKey nonce_digest(const char *purpose) {
    SecretKey key;
    std::string text = purpose;
    text.append(GetMockAuthenticationNonce(), MOCK_AUTH_NONCE_LEN);
    SHA256(reinterpret_cast<const unsigned char *>(text.data()), text.size(), key.data());
    return key;
}

// The pg_ha addresses of the other members.  Empty if this server is not at a member's address.
std::vector<Endpoint> other_members() {
    std::vector<Endpoint> peers = parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{});
    const auto is_own_peer = [](const Endpoint &peer) { return is_own_endpoint(peer, guc_port); };
    // An entry in pg_ha.peers counts even if that server has not joined yet: clients may already list it.
    bool at_member_address = std::erase_if(peers, is_own_peer) > 0;

    std::vector<Endpoint> recorded;
    std::ifstream file(members_file_name);
    for (std::string line; std::getline(file, line);) {
        const auto member = parse_peers(line, 7432);
        if (!member || member->size() != 2)
            continue;
        if (is_own_endpoint(member->front(), PostPortNumber))
            at_member_address = true;
        else
            recorded.push_back(member->back());
    }
    if (!at_member_address)
        return {};
    // The file is preferred because it omits witnesses, which keep running while the whole cluster is restored.
    return recorded.empty() ? peers : recorded;
}

} // namespace

std::string members_file_text(const Configuration &configuration) {
    std::string text;
    for (const Member &member : configuration.members)
        if (member.kind == MemberKind::data)
            text += address_text(member.postgres) + ", " + address_text(member.peer) + "\n";
    return text;
}

bool listens_everywhere() {
    const std::vector<std::string> addresses = split_list(guc_listen_addresses);
    return addresses.empty() || addresses[0] == "*" || addresses[0] == "0.0.0.0" || addresses[0] == "::";
}

std::string advertised_host() {
    if (guc_advertise_address[0] != '\0')
        return guc_advertise_address;
    return listens_everywhere() ? "localhost" : split_list(guc_listen_addresses)[0];
}

std::string own_host_in_peers() {
    for (const Endpoint &peer : parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{}))
        if (is_own_endpoint(peer, guc_port))
            return peer.host;
    return "";
}

bool has_peer_on_other_host() {
    return std::ranges::any_of(parse_peers(guc_peers, 7432).value_or(std::vector<Endpoint>{}),
                               [](const Endpoint &peer) { return !is_own_endpoint(peer, peer.port); });
}

std::string find_running_peer(const std::string &peers) {
    for (const Endpoint &peer : parse_peers(peers, 7432).value_or(std::vector<Endpoint>{}))
        if (!is_own_endpoint(peer, guc_port) && probe_member(peer) == OtherMembers::running)
            return address_text(peer);
    return "";
}

ClusterSecret secret_of_observers() {
    ClusterSecret secret;
    secret.keys = {nonce_digest("pg_ha observers: secret")};
    const SecretKey name = nonce_digest("pg_ha observers: cluster");
    memcpy(&secret.cluster, name.data(), sizeof(secret.cluster));
    return secret;
}

// An observer accepts the observers' secret, and then answers no request.
bool is_observer(const Endpoint &peer) {
    Credentials credentials;
    credentials.secret = secret_of_observers();
    return send_request(credentials, peer, {RequestKind::check_secret, "observer", ""}).status <
           ReplyStatus::not_authenticated;
}

MembersFound probe_other_members() {
    MembersFound found;
    for (const Endpoint &peer : other_members()) {
        const OtherMembers state = probe_member(peer);
        if (state > found.state) {
            found.state = state;
            strlcpy(found.address, address_text(peer).c_str(), sizeof(found.address));
        }
        if (state == OtherMembers::running)
            break;
    }
    return found;
}

PeerAccess read_peers() {
    const DurableState state = read_state(state_directory()).state;
    const Member *self = state.configuration.find(state.node_name);
    if (self == nullptr)
        throw std::runtime_error("this server is not a member yet");
    std::vector<Member> others = state.configuration.members;
    std::erase_if(others, [self](const Member &member) { return member.name == self->name; });
    const CertificateFiles certificate = {guc_ssl_cert_file, guc_ssl_key_file, guc_ssl_ca_file};
    return {others, read_credentials({secret_file(), certificate, self->peer.host})};
}

} // namespace pg_ha
