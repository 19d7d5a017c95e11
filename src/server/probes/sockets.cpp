// SPDX-License-Identifier: PostgreSQL
#include "sockets.hpp"

#include <cerrno>
#include <cstring>
#include <memory>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>

namespace pg_ha {

namespace {

constexpr std::size_t host_addresses_max = 4;

// Linux delays the last packet of the handshake by 200 ms.
constexpr unsigned reset_within_ms = 150;

int open_tcp_socket(const SocketAddress &address) {
    return socket(address.bytes.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

sockaddr *as_sockaddr(SocketAddress &address) { return reinterpret_cast<sockaddr *>(&address.bytes); }

// Returns 0 or an errno.
int begin_connect(int fd, SocketAddress address) {
    return connect(fd, as_sockaddr(address), address.length) == 0 || errno == EINPROGRESS ? 0 : errno;
}

// Returns the events, 0 after the timeout, or -1.
int wait_for_socket(int fd, short events, std::chrono::milliseconds timeout) {
    pollfd entry{fd, events, 0};
    return poll(&entry, 1, static_cast<int>(timeout.count())) < 0 ? -1 : entry.revents;
}

// Returns 0 or an errno; EINPROGRESS after the timeout.
int finish_connect(int fd, std::chrono::milliseconds timeout) {
    const int events = wait_for_socket(fd, POLLOUT, timeout);
    if (events <= 0)
        return events == 0 ? EINPROGRESS : errno;
    int error = 0;
    socklen_t size = sizeof(error);
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? error : errno;
}

// If this thread comes too late, the server has accepted the connection. It would log a reset, but not a normal close.
void reset_unless_accepted(int fd) {
    tcp_info info{};
    socklen_t size = sizeof(info);
    const linger reset{1, 0};
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && info.tcpi_last_ack_recv < reset_within_ms)
        setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
}

SocketAddress with_any_port(SocketAddress address) {
    if (address.bytes.ss_family == AF_INET6)
        reinterpret_cast<sockaddr_in6 *>(&address.bytes)->sin6_port = 0;
    else
        reinterpret_cast<sockaddr_in *>(&address.bytes)->sin_port = 0;
    return address;
}

} // namespace

ResolvedHost resolve_host(const Endpoint &endpoint) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    addrinfo *found = nullptr;
    const int error = getaddrinfo(endpoint.host.c_str(), std::to_string(endpoint.port).c_str(), &hints, &found);
    ResolvedHost host{{}, error == EAI_NONAME};
    if (error != 0)
        return host;
    const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(found, &freeaddrinfo);
    for (const addrinfo *at = found; at != nullptr && host.addresses.size() < host_addresses_max; at = at->ai_next) {
        SocketAddress &address = host.addresses.emplace_back();
        address.length = at->ai_addrlen;
        std::memcpy(&address.bytes, at->ai_addr, at->ai_addrlen);
    }
    return host;
}

bool refuses_connection(const SocketAddress &address, std::chrono::milliseconds timeout) {
    const Fd fd(open_tcp_socket(address));
    const int error = begin_connect(fd.get(), address);
    return (error != 0 ? error : finish_connect(fd.get(), timeout)) == ECONNREFUSED;
}

std::optional<bool> answers_handshake(const SocketAddress &address, std::chrono::milliseconds timeout) {
    const Fd fd(open_tcp_socket(address));
    const int off = 0;
    if (fd.get() < 0 || setsockopt(fd.get(), IPPROTO_TCP, TCP_QUICKACK, &off, sizeof(off)) != 0)
        return std::nullopt;
    int error = begin_connect(fd.get(), address);
    if (error == 0)
        error = finish_connect(fd.get(), timeout);
    if (error == 0) {
        reset_unless_accepted(fd.get());
        return true;
    }
    for (const int failure : {EINPROGRESS, ETIMEDOUT, ECONNREFUSED, EHOSTUNREACH, ENETUNREACH})
        if (error == failure)
            return false;
    return std::nullopt;
}

EmptyConnection::EmptyConnection(const SocketAddress &server, Announce announce)
    : socket_(open_tcp_socket(server)), announce_(std::move(announce)) {
    SocketAddress source = with_any_port(server);
    if (socket_.get() < 0 || bind(socket_.get(), as_sockaddr(source), source.length) != 0 ||
        getsockname(socket_.get(), as_sockaddr(source), &source.length) != 0)
        return;
    announce_(source);
    failed_ = begin_connect(socket_.get(), server) != 0;
    state_ = failed_ ? ProbeConnection::none : ProbeConnection::connecting;
}

EmptyConnection::~EmptyConnection() { announce_({}); }

ProbeConnection EmptyConnection::wait(std::chrono::milliseconds timeout) {
    if (state_ == ProbeConnection::connecting) {
        const int error = finish_connect(socket_.get(), timeout);
        if (error == EINPROGRESS)
            return state_;
        failed_ = error != 0;
        state_ = failed_ || shutdown(socket_.get(), SHUT_WR) != 0 ? ProbeConnection::none : ProbeConnection::connected;
    }
    // A postmaster that cannot fork sends an error message, which counts as an answer.
    if (state_ == ProbeConnection::connected && wait_for_socket(socket_.get(), POLLIN, timeout) != 0)
        state_ = ProbeConnection::none;
    return state_;
}

} // namespace pg_ha
