// SPDX-License-Identifier: PostgreSQL
//
// A connection that never blocks: a Socket, or a connection of the simulator.
#pragma once

#include "tls.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <functional>

namespace pg_ha::router {

using Address = boost::asio::ip::tcp::endpoint;

// After start(), its owner must call close().
class Stream {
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

    virtual ~Stream() = default;

    // May be called again, to hand the stream over.
    virtual void start(Handlers handlers) = 0;

    // Returns the connection, for its options. The handshake begins after the current handler.
    virtual SSL *start_tls(const TlsContext &context) = 0;
    [[nodiscard]] virtual SSL *tls() const = 0;

    // Takes all bytes, and sends them at the end of the turn. A large backlog is sent at once.
    virtual void send(std::string &bytes) = 0;
    [[nodiscard]] virtual std::size_t backlog() const = 0;

    // Sends the backlog now. If a part remains, it returns false, and the handler `drained` follows.
    virtual bool drain() = 0;

    // Sends the end of the stream after the backlog. The peer's remaining bytes and its own end can still be read.
    virtual void finish_sending() = 0;

    // True if the peer has closed the connection in order, so nothing that it sent was lost.
    [[nodiscard]] virtual bool peer_has_closed() const = 0;

    // One more call of `received` may follow a pause.
    virtual void set_reading(bool reading) = 0;
    virtual void close() = 0;

    // If no bytes are on their way, it calls `give` with the socket, and closes the stream if that succeeds.
    virtual bool give_away(const std::function<bool(int descriptor)> &give) = 0;

    [[nodiscard]] virtual Address peer() const = 0;
    [[nodiscard]] virtual Address local() const = 0;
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
