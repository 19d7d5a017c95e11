// SPDX-License-Identifier: PostgreSQL
#include "socket.hpp"

#include "router/protocol/wire.hpp"

#include <openssl/err.h>

#include <netinet/tcp.h>
#include <sys/epoll.h>

namespace pg_ha::router {

namespace {

constexpr std::size_t delayed_bytes_max = 65536;

} // namespace

// A peer whose host has vanished is noticed after a minute.
void set_socket_options(int descriptor) {
    for (const auto &[level, name, value] : {std::tuple<int, int, int>(IPPROTO_TCP, TCP_NODELAY, 1),
                                             {SOL_SOCKET, SO_KEEPALIVE, 1},
                                             {IPPROTO_TCP, TCP_KEEPIDLE, 30},
                                             {IPPROTO_TCP, TCP_KEEPINTVL, 10},
                                             {IPPROTO_TCP, TCP_KEEPCNT, 3}})
        setsockopt(descriptor, level, name, &value, sizeof(value));
}

Address address_of_socket(int descriptor, int (*get_name)(int, sockaddr *, socklen_t *)) {
    Address address;
    auto size = static_cast<socklen_t>(address.capacity());
    get_name(descriptor, address.data(), &size);
    return address;
}

Socket::Socket(Loop &loop, int descriptor, Address peer) : loop_(loop), peer_(std::move(peer)), socket_(descriptor) {
    loop.add(*this);
}

void Socket::start(Handlers handlers) {
    handlers_ = std::make_shared<Handlers>(std::move(handlers));
    const std::scoped_lock held(mutex_);
    checks_first_byte_ = handlers_->begins_with_tls != nullptr;
    update_events();
}

SSL *Socket::start_tls(const TlsContext &context) {
    const std::scoped_lock held(mutex_);
    write();
    tls_.reset(SSL_new(context.get()));
    if (!tls_ || SSL_set_fd(tls_.get(), socket_.get()) != 1)
        throw std::runtime_error("could not start TLS: " + last_tls_error());
    SSL_is_server(tls_.get()) == 1 ? SSL_set_accept_state(tls_.get()) : SSL_set_connect_state(tls_.get());
    shaking_hands_ = true;
    loop_.resume(*this);
    return tls_.get();
}

// TCP sends no keepalives while the end is unacknowledged, so this timeout takes their place.
void Socket::finish_sending() {
    const unsigned timeout_ms = 60000;
    const std::scoped_lock held(mutex_);
    setsockopt(socket_.get(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
    shuts_down_ = true;
    write();
}

void Socket::end_tls() {
    if (!shaking_hands_ && failure_.empty() && (SSL_get_shutdown(tls_.get()) & SSL_SENT_SHUTDOWN) == 0)
        SSL_shutdown(tls_.get());
    ERR_clear_error();
}

void Socket::close() {
    const std::scoped_lock held(mutex_);
    close_socket();
}

void Socket::close_socket() {
    if (socket_.get() < 0)
        return;
    write();
    if (tls_ && unsent_.empty())
        end_tls();
    handlers_.reset();
    release(unsent_);
    backlog_ = 0;
    loop_.remove(*this, socket_.get());
    ::close(socket_.release());
}

bool Socket::give_away(const std::function<bool(int)> &give) {
    const std::scoped_lock held(mutex_);
    write();
    if (!unsent_.empty() || input_ != Input::none || !give(socket_.get()))
        return false;
    close_socket();
    return true;
}

void Socket::set_reading(bool reading) {
    if (reading == reading_ || !handlers_)
        return;
    const std::scoped_lock held(mutex_);
    reading_ = reading;
    update_events();
    if (reading && tls_)
        loop_.resume(*this);
}

void Socket::update_events() {
    loop_.poll_for(*this, socket_.get(), (reading_ ? +EPOLLIN : 0U) | (waits_for_room_ ? +EPOLLOUT : 0U));
}

// ---- transfers ----

Socket::Outcome Socket::tls_outcome(int result) {
    if (result == 1)
        return Outcome::progress;
    const int error = SSL_get_error(tls_.get(), result);
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
        return error == SSL_ERROR_WANT_READ ? Outcome::wants_read : Outcome::wants_write;
    failure_ = last_tls_error();
    return Outcome::failed;
}

Socket::Outcome Socket::read_some(char *buffer, std::size_t &count) {
    if (tls_)
        return tls_outcome(SSL_read_ex(tls_.get(), buffer, read_bytes_max, &count));
    const ssize_t result = recv(socket_.get(), buffer, read_bytes_max, 0);
    count = static_cast<std::size_t>(std::max<ssize_t>(result, 0));
    if (result > 0 || (result < 0 && (errno == EAGAIN || errno == EINTR)))
        return result > 0 ? Outcome::progress : Outcome::wants_read;
    failure_ = result == 0 ? "the connection was closed" : std::generic_category().message(errno);
    return Outcome::failed;
}

Socket::Outcome Socket::write_some(std::string_view &bytes) {
    std::size_t count = 0;
    Outcome outcome = Outcome::progress;
    if (tls_) {
        outcome = tls_outcome(SSL_write_ex(tls_.get(), bytes.data(), bytes.size(), &count));
    } else if (const ssize_t sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL); sent >= 0) {
        count = static_cast<std::size_t>(sent);
    } else {
        outcome = errno == EAGAIN || errno == EINTR ? Outcome::wants_write : Outcome::failed;
    }
    bytes.remove_prefix(count);
    return outcome;
}

// False while no byte has arrived, and if the first one belongs to TLS.
bool Socket::has_plain_start() {
    char first = 0;
    if (recv(socket_.get(), &first, 1, MSG_PEEK) < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    checks_first_byte_ = false;
    if (first == SSL3_RT_HANDSHAKE)
        input_ = Input::tls_begins;
    return first != SSL3_RT_HANDSHAKE;
}

std::size_t Socket::transfer(char *buffer) {
    const std::scoped_lock held(mutex_);
    if (socket_.get() < 0)
        return 0;
    if (std::exchange(waits_for_room_, false)) {
        write();
        has_drained_ = unsent_.empty();
        update_events();
    }
    if (!reading_ || (checks_first_byte_ && !has_plain_start()))
        return 0;
    std::size_t count = 0;
    errno = 0;
    const Outcome outcome = shaking_hands_ ? tls_outcome(SSL_do_handshake(tls_.get())) : read_some(buffer, count);
    if (outcome == Outcome::progress) {
        input_ = std::exchange(shaking_hands_, false) ? Input::secured : Input::bytes;
        has_buffered_input_ = tls_ && SSL_has_pending(tls_.get()) == 1;
    } else if (outcome == Outcome::failed) {
        peer_has_closed_ = errno == 0 && !write_has_failed_;
        input_ = Input::end;
    } else if (outcome == Outcome::wants_write) {
        waits_for_room_ = true;
        update_events();
    }
    return count;
}

void Socket::deliver(std::string_view bytes) {
    const std::shared_ptr<Handlers> handlers = handlers_; // a handler may replace them
    if (!handlers)
        return;
    if (std::exchange(has_buffered_input_, false))
        loop_.resume(*this);
    switch (input_.exchange(Input::none)) {
    case Input::none:
        break;
    case Input::bytes:
        handlers->received(bytes);
        break;
    case Input::tls_begins:
        handlers->begins_with_tls();
        break;
    case Input::secured:
        handlers->secured();
        break;
    case Input::end:
        close();
        return handlers->closed(failure_);
    }
    if (std::exchange(has_drained_, false) && handlers_ == handlers)
        handlers->drained();
}

void Socket::send(std::string &bytes) {
    if (handlers_) {
        const std::scoped_lock held(mutex_);
        if (unsent_.empty())
            unsent_.swap(bytes);
        else
            unsent_ += bytes;
        backlog_ = unsent_.size();
        unsent_.size() > delayed_bytes_max ? write() : loop_.flush_later(*this);
    }
    release(bytes);
}

void Socket::flush() { drain(); }

bool Socket::drain() {
    const std::scoped_lock held(mutex_);
    write();
    return unsent_.empty();
}

// A failed write is not reported. The peer's last messages may still be unread, and reading finds the end.
void Socket::write() {
    if (!unsent_.empty() && !waits_for_room_)
        write_backlog();
    if (!shuts_down_ || !unsent_.empty() || socket_.get() < 0)
        return;
    shuts_down_ = false;
    if (tls_)
        end_tls();
    shutdown(socket_.get(), SHUT_WR);
}

void Socket::write_backlog() {
    std::string_view rest = unsent_;
    Outcome outcome = write_has_failed_ ? Outcome::failed : Outcome::progress;
    while (!rest.empty() && outcome == Outcome::progress)
        outcome = write_some(rest);
    write_has_failed_ = outcome == Outcome::failed;
    if (rest.empty() || write_has_failed_) {
        release(unsent_);
    } else {
        unsent_.erase(0, unsent_.size() - rest.size());
        waits_for_room_ = true;
        update_events();
    }
    backlog_ = unsent_.size();
}

} // namespace pg_ha::router
