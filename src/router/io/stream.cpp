// SPDX-License-Identifier: PostgreSQL
#include "stream.hpp"

#include "router/protocol/wire.hpp"

#include <boost/asio/post.hpp>
#include <openssl/err.h>

#include <array>
#include <cstring>
#include <netinet/tcp.h>

namespace pg_ha::router {

namespace {

std::array<char, 65536> read_buffer;

// A peer whose host has vanished is noticed after a minute.
void set_socket_options(int descriptor) {
    for (const auto &[level, name, value] : {std::tuple<int, int, int>(IPPROTO_TCP, TCP_NODELAY, 1),
                                             {SOL_SOCKET, SO_KEEPALIVE, 1},
                                             {IPPROTO_TCP, TCP_KEEPIDLE, 30},
                                             {IPPROTO_TCP, TCP_KEEPINTVL, 10},
                                             {IPPROTO_TCP, TCP_KEEPCNT, 3}})
        setsockopt(descriptor, level, name, &value, sizeof(value));
}

} // namespace

boost::asio::ip::tcp protocol_of(int descriptor) {
    int family = AF_INET;
    socklen_t size = sizeof(family);
    getsockopt(descriptor, SOL_SOCKET, SO_DOMAIN, &family, &size);
    return family == AF_INET6 ? boost::asio::ip::tcp::v6() : boost::asio::ip::tcp::v4();
}

Stream::Stream(Socket socket) : socket_(std::move(socket)) {
    boost::system::error_code ignored;
    socket_.non_blocking(true, ignored);
    set_socket_options(socket_.native_handle());
}

void Stream::start(Handlers handlers) {
    handlers_ = std::make_shared<Handlers>(std::move(handlers));
    wait_for_input();
}

SSL *Stream::start_tls(const TlsContext &context) {
    tls_.reset(SSL_new(context.get()));
    if (!tls_ || SSL_set_fd(tls_.get(), socket_.native_handle()) != 1)
        throw std::runtime_error("could not start TLS: " + last_tls_error());
    SSL_is_server(tls_.get()) == 1 ? SSL_set_accept_state(tls_.get()) : SSL_set_connect_state(tls_.get());
    shaking_hands_ = true;
    resume();
    return tls_.get();
}

void Stream::close() {
    if (handlers_ && tls_ && !shaking_hands_ && failure_.empty() && unsent_.empty()) {
        SSL_shutdown(tls_.get());
        ERR_clear_error();
    }
    handlers_.reset();
    close_shared(socket_);
}

// ---- waiting ----

// OpenSSL may have input of which the socket knows nothing.
void Stream::resume() {
    boost::asio::post(socket_.get_executor(), [self = shared_from_this()] { self->read(); });
}

void Stream::set_reading(bool reading) {
    if (std::exchange(reading_, reading) != reading && reading)
        resume();
}

void Stream::wait_for_input() {
    if (!handlers_ || !reading_ || std::exchange(waits_for_input_, true))
        return;
    socket_.async_wait(Socket::wait_read, [self = shared_from_this()](const boost::system::error_code &) {
        self->waits_for_input_ = false;
        self->read();
    });
}

void Stream::wait_for_room() {
    if (std::exchange(waits_for_room_, true))
        return;
    socket_.async_wait(Socket::wait_write, [self = shared_from_this()](const boost::system::error_code &) {
        self->waits_for_room_ = false;
        self->write();
        if (self->tls_)
            self->read(); // which may have needed to write
    });
}

// ---- transfers ----

Stream::Outcome Stream::tls_outcome(int result) {
    if (result == 1)
        return Outcome::progress;
    const int error = SSL_get_error(tls_.get(), result);
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
        return error == SSL_ERROR_WANT_READ ? Outcome::wants_read : Outcome::wants_write;
    failure_ = last_tls_error();
    return Outcome::failed;
}

Stream::Outcome Stream::read_some(std::size_t &count) {
    if (tls_)
        return tls_outcome(SSL_read_ex(tls_.get(), read_buffer.data(), read_buffer.size(), &count));
    const ssize_t result = recv(socket_.native_handle(), read_buffer.data(), read_buffer.size(), 0);
    count = static_cast<std::size_t>(std::max<ssize_t>(result, 0));
    if (result > 0 || (result < 0 && (errno == EAGAIN || errno == EINTR)))
        return result > 0 ? Outcome::progress : Outcome::wants_read;
    failure_ = result == 0 ? "the connection was closed" : std::strerror(errno);
    return Outcome::failed;
}

Stream::Outcome Stream::write_some(std::string_view &bytes) {
    std::size_t count = 0;
    Outcome outcome = Outcome::progress;
    if (tls_) {
        outcome = tls_outcome(SSL_write_ex(tls_.get(), bytes.data(), bytes.size(), &count));
    } else if (const ssize_t sent = ::send(socket_.native_handle(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
               sent >= 0) {
        count = static_cast<std::size_t>(sent);
    } else {
        outcome = errno == EAGAIN || errno == EINTR ? Outcome::wants_write : Outcome::failed;
    }
    bytes.remove_prefix(count);
    return outcome;
}

// False while no byte has arrived, and if the first one belongs to TLS.
bool Stream::has_plain_start(const Handlers &handlers) {
    char first = 0;
    if (recv(socket_.native_handle(), &first, 1, MSG_PEEK) < 0 && (errno == EAGAIN || errno == EINTR)) {
        wait_for_input();
        return false;
    }
    has_first_byte_ = true;
    if (first == SSL3_RT_HANDSHAKE)
        handlers.begins_with_tls();
    return first != SSL3_RT_HANDSHAKE;
}

void Stream::read() {
    const std::shared_ptr<Handlers> handlers = handlers_; // a handler may replace them
    if (!handlers || !reading_ || (!has_first_byte_ && handlers->begins_with_tls && !has_plain_start(*handlers)))
        return;
    std::size_t count = 0;
    errno = 0;
    const Outcome outcome = shaking_hands_ ? tls_outcome(SSL_do_handshake(tls_.get())) : read_some(count);
    if (outcome == Outcome::failed) {
        peer_has_closed_ = errno == 0 && !write_has_failed_;
        close();
        return handlers->closed(failure_);
    }
    if (outcome == Outcome::wants_write)
        return wait_for_room();
    if (outcome == Outcome::progress && std::exchange(shaking_hands_, false))
        handlers->secured();
    else if (outcome == Outcome::progress)
        handlers->received({read_buffer.data(), count});
    if (outcome == Outcome::progress && handlers_ && tls_ && SSL_has_pending(tls_.get()) == 1)
        resume();
    else
        wait_for_input();
}

// A failed write is not reported. The peer's last messages may still be unread, and reading finds the end.
void Stream::send(std::string &bytes) {
    std::string_view rest = bytes;
    Outcome outcome = unsent_.empty() ? Outcome::progress : Outcome::wants_write;
    while (handlers_ && !write_has_failed_ && !rest.empty() && outcome == Outcome::progress)
        outcome = write_some(rest);
    write_has_failed_ = write_has_failed_ || outcome == Outcome::failed;
    if (handlers_ && !write_has_failed_ && !rest.empty()) {
        unsent_ += rest;
        wait_for_room();
    }
    release(bytes);
}

void Stream::write() {
    const std::shared_ptr<Handlers> handlers = handlers_;
    if (!handlers || unsent_.empty())
        return;
    std::string bytes = std::exchange(unsent_, "");
    send(bytes);
    if (unsent_.empty())
        handlers->drained();
}

} // namespace pg_ha::router
