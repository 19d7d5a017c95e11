// SPDX-License-Identifier: PostgreSQL
#include "reach.hpp"

#include "os/descriptor.hpp"

#include <cerrno>
#include <cstring>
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

} // namespace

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
