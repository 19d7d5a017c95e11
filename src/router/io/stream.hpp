// SPDX-License-Identifier: PostgreSQL
//
// A TCP connection, with or without TLS, that never blocks. All streams read into one buffer, so an idle one has none.
// Asio's own TLS stream keeps 34 kB for each connection, which is why OpenSSL uses the socket directly here.
#pragma once

#include "tls.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <functional>

namespace pg_ha::router {

using Socket = boost::asio::ip::tcp::socket;
using Address = boost::asio::ip::tcp::endpoint;

boost::asio::ip::tcp protocol_of(int descriptor);

// Closes a socket that another process may have too. After Asio's own close(), it would stay in the epoll set.
void close_shared(auto &socket) {
    boost::system::error_code ignored;
    if (socket.is_open())
        ::close(socket.release(ignored));
}

class Stream : public std::enable_shared_from_this<Stream> {
public:
    // None is called from within a method of the stream, or after close().
    struct Handlers {
        std::function<void(std::string_view)> received;
        std::function<void(const std::string &reason)> closed;
        std::function<void()> drained = [] {}; // the backlog has been sent
        std::function<void()> secured = [] {};

        // If set, it is called when the peer's very first byte begins a TLS handshake. That byte stays unread.
        std::function<void()> begins_with_tls{};
    };

    explicit Stream(Socket socket);

    // May be called again, to hand the stream over.
    void start(Handlers handlers);

    // Returns the connection, for its options. The handshake begins after the current handler.
    SSL *start_tls(const TlsContext &context);
    SSL *tls() const { return tls_.get(); }

    void send(std::string &bytes);                            // takes them all
    bool peer_has_closed() const { return peer_has_closed_; } // in order, so nothing that it sent was lost
    std::size_t backlog() const { return unsent_.size(); }
    void set_reading(bool reading);
    void close();

    int descriptor() { return socket_.native_handle(); }

private:
    enum class Outcome { progress, wants_read, wants_write, failed };
    Outcome tls_outcome(int result);
    Outcome read_some(std::size_t &count);
    Outcome write_some(std::string_view &bytes);

    bool has_plain_start(const Handlers &handlers);
    void wait_for_input();
    void wait_for_room();
    void resume();
    void read();
    void write();

    Socket socket_;
    std::unique_ptr<SSL, decltype(&SSL_free)> tls_{nullptr, SSL_free};
    std::shared_ptr<Handlers> handlers_;
    std::string unsent_;
    std::string failure_;
    bool has_first_byte_ = false;
    bool shaking_hands_ = false;
    bool reading_ = true;
    bool waits_for_input_ = false;
    bool waits_for_room_ = false;
    bool write_has_failed_ = false;
    bool peer_has_closed_ = false;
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
