// SPDX-License-Identifier: PostgreSQL
//
// A TCP connection, with or without TLS, that never blocks. It reads into its thread's buffer, and has none.
// Asio's own TLS stream keeps 34 kB for each connection, which is why OpenSSL uses the socket directly here.
#pragma once

#include "loop.hpp"
#include "tls.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <atomic>

namespace pg_ha::router {

using Address = boost::asio::ip::tcp::endpoint;

// An accepted socket inherits them from its listener.
void set_socket_options(int descriptor);

// Takes getsockname or getpeername.
Address address_of_socket(int descriptor, int (*get_name)(int, sockaddr *, socklen_t *));

// Its methods need the loop's lock. After start(), its owner must call close().
class Stream : public Polled {
public:
    // None is called from within a method of the stream, or after close().
    struct Handlers {
        std::function<void(std::string_view)> received;
        std::function<void(const std::string &reason)> closed;
        std::function<void()> drained = [] {}; // a backlog that the peer did not take at once has been sent
        std::function<void()> secured = [] {};

        // If set, it is called when the peer's very first byte begins a TLS handshake. That byte stays unread.
        std::function<void()> begins_with_tls{};
    };

    // Takes a non-blocking socket.
    Stream(Loop &loop, int descriptor);

    // May be called again, to hand the stream over.
    void start(Handlers handlers);

    // Returns the connection, for its options. The handshake begins after the current handler.
    SSL *start_tls(const TlsContext &context);
    SSL *tls() const { return tls_.get(); }

    // Takes all bytes, and sends them at the end of the turn. A large backlog is sent at once.
    void send(std::string &bytes);
    std::size_t backlog() const { return backlog_; }

    // Sends the backlog now. If a part remains, it returns false, and the handler `drained` follows.
    bool drain();

    bool peer_has_closed() const { return peer_has_closed_; } // in order, so nothing that it sent was lost

    // One more call of `received` may follow a pause.
    void set_reading(bool reading);
    void close();

    // If no bytes are on their way, it calls `give` with the socket, and closes the stream if that succeeds.
    bool give_away(const std::function<bool(int descriptor)> &give);

    Address peer() const { return address_of_socket(socket_.get(), getpeername); }
    Address local() const { return address_of_socket(socket_.get(), getsockname); }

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
    void update_events();
    void close_socket();

    Loop &loop_;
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
    bool write_has_failed_ = false;
};

// Closes the stream when it goes out of scope, so that no handler outlives its owner.
struct CloseStream {
    std::shared_ptr<Stream> stream;
    CloseStream() = default;
    CloseStream(const CloseStream &) = delete;
    CloseStream &operator=(const CloseStream &) = delete;
    ~CloseStream() { reset(); }
    void reset(std::shared_ptr<Stream> next = nullptr) {
        if (stream)
            stream->close();
        stream = std::move(next);
    }
    Stream *operator->() const { return stream.get(); }
    explicit operator bool() const { return stream != nullptr; }
};

} // namespace pg_ha::router
