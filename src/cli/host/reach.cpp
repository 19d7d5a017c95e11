// SPDX-License-Identifier: PostgreSQL
#include "reach.hpp"

#include "os/descriptor.hpp"

#include <cerrno>
#include <cstring>
#include <ifaddrs.h>
#include <memory>
#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

namespace pg_ha::cli {

namespace {

constexpr int patience_ms = 3000;

std::string try_address(const addrinfo &address) {
    const Fd fd(::socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (fd.get() < 0)
        return std::strerror(errno);
    if (::connect(fd.get(), address.ai_addr, address.ai_addrlen) == 0)
        return "";
    if (errno != EINPROGRESS)
        return std::strerror(errno);
    pollfd wait{fd.get(), POLLOUT, 0};
    if (::poll(&wait, 1, patience_ms) != 1)
        return "no answer within 3 s";
    int error = 0;
    socklen_t size = sizeof error;
    ::getsockopt(fd.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    return error == 0 ? "" : std::strerror(error);
}

using AddressList = std::unique_ptr<addrinfo, void (*)(addrinfo *)>;

AddressList addresses_to_bind(const std::string &host, std::uint16_t port) {
    addrinfo hints = {}, *first = nullptr;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_PASSIVE;
    const bool found = ::getaddrinfo(host == "*" ? nullptr : host.c_str(), std::to_string(port).c_str(), &hints, &first) == 0;
    return {found ? first : nullptr, ::freeaddrinfo};
}

// Empty for another family than IP.
std::string numeric_text(const sockaddr *address) {
    char text[NI_MAXHOST] = "";
    if (address && (address->sa_family == AF_INET || address->sa_family == AF_INET6))
        ::getnameinfo(address, address->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6), text, sizeof text, nullptr, 0, NI_NUMERICHOST);
    return text;
}

} // namespace

bool is_loopback(const std::string &host) { return host == "localhost" || host == "::1" || host.starts_with("127."); }

std::vector<std::string> numeric_addresses(const std::string &host) {
    const AddressList found = addresses_to_bind(host, 0);
    std::vector<std::string> addresses;
    for (const addrinfo *address = found.get(); address; address = address->ai_next)
        addresses.push_back(numeric_text(address->ai_addr));
    return addresses;
}

// A trial bind() would not do: hosts with a virtual IP often set ip_nonlocal_bind.
bool is_local_address(const std::string &address) {
    ifaddrs *first = nullptr;
    if (::getifaddrs(&first) != 0)
        fail("list the network interfaces for", address);
    const std::unique_ptr<ifaddrs, void (*)(ifaddrs *)> interfaces(first, ::freeifaddrs);
    for (const ifaddrs *interface = first; interface; interface = interface->ifa_next)
        if (numeric_text(interface->ifa_addr) == address)
            return true;
    return is_loopback(address);
}

int listen_at(const std::string &address, std::uint16_t port) {
    const AddressList place = addresses_to_bind(address, port);
    errno = EADDRNOTAVAIL;
    Fd fd(place ? ::socket(place->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0) : -1);
    const int on = 1;
    const bool listens = fd.get() >= 0 &&
                         (place->ai_family != AF_INET6 || ::setsockopt(fd.get(), IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) == 0) && // IPv4 has its own
                         ::setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                         ::bind(fd.get(), place->ai_addr, place->ai_addrlen) == 0 && ::listen(fd.get(), 16) == 0;
    return listens ? fd.release() : -1;
}

std::string why_unreachable(const Endpoint &endpoint) {
    addrinfo hints = {}, *first = nullptr;
    hints.ai_socktype = SOCK_STREAM;
    if (const int error = ::getaddrinfo(endpoint.host.c_str(), std::to_string(endpoint.port).c_str(), &hints, &first); error != 0)
        return ::gai_strerror(error);
    const std::unique_ptr<addrinfo, void (*)(addrinfo *)> found(first, ::freeaddrinfo);
    std::string why;
    for (const addrinfo *address = found.get(); address; address = address->ai_next)
        if (why = try_address(*address); why.empty())
            return "";
    return why;
}

} // namespace pg_ha::cli
