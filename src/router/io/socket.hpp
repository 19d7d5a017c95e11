// SPDX-License-Identifier: PostgreSQL
//
// A TCP connection, with or without TLS, that never blocks. It reads into its thread's buffer, and has none.
// Asio's own TLS stream keeps 34 kB for each connection, which is why OpenSSL uses the socket directly here.
#pragma once

#include "loop.hpp"

#include <atomic>

namespace pg_ha::router {

// An accepted socket inherits them from its listener.
void set_socket_options(int descriptor);

// Takes getsockname or getpeername.
Address address_of_socket(int descriptor, int (*get_name)(int, sockaddr *, socklen_t *));

// Its methods need the loop's lock.
class Socket final : public Stream, public Polled {
public:
    // Takes a non-blocking socket.
    Socket(Loop &loop, int descriptor, Address peer);
    Socket(Loop &loop, int descriptor) : Socket(loop, descriptor, address_of_socket(descriptor, getpeername)) {}

    void start(Handlers handlers) override;
    SSL *start_tls(const TlsContext &context) override;
    SSL *tls() const override { return tls_.get(); }
    void send(std::string &bytes) override;
    std::size_t backlog() const override { return backlog_; }
    bool drain() override;
    void finish_sending() override;
    bool peer_has_closed() const override { return peer_has_closed_; }
    void set_reading(bool reading) override;
    void close() override;
    bool give_away(const std::function<bool(int descriptor)> &give) override;
    Address peer() const override { return peer_; }
    Address local() const override { return address_of_socket(socket_.get(), getsockname); }

private:
    enum class Outcome { progress, wants_read, wants_write, failed };
    enum class Input { none, bytes, tls_begins, secured, end };

    std::size_t transfer(char *buffer) override;
    void deliver(std::string_view bytes) override;
    void flush() override;

    // These need mutex_.
    Outcome tls_outcome(int result);
    Outcome read_some(char *buffer, std::size_t &count);
    Outcome write_some(std::string_view &bytes);
    bool has_plain_start();
    void write();
    void write_backlog();
    void end_tls();
    void update_events();
    void close_socket();

    Loop &loop_;
    const Address peer_;
    std::shared_ptr<Handlers> handlers_;
    std::atomic<std::size_t> backlog_ = 0;

    // From transfer() to deliver().
    std::atomic<Input> input_ = Input::none;
    bool has_drained_ = false;
    bool has_buffered_input_ = false; // in OpenSSL, so the socket will not report it
    bool peer_has_closed_ = false;

    // It protects the rest, because any thread may write while one reads.
    std::mutex mutex_;
    Fd socket_;
    std::unique_ptr<SSL, decltype(&SSL_free)> tls_{nullptr, SSL_free};
    std::string unsent_;
    std::string failure_;
    bool checks_first_byte_ = false;
    bool shaking_hands_ = false;
    bool reading_ = true;
    bool waits_for_room_ = false;
    bool shuts_down_ = false; // once the backlog is sent
    bool write_has_failed_ = false;
};

} // namespace pg_ha::router
