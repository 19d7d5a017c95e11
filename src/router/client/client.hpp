// SPDX-License-Identifier: PostgreSQL
//
// A client's connection: the TLS handshake and the startup packet, and then a session, the console or a cancel
// request.
#pragma once

#include "router/console/console.hpp"
#include "router/io/cancellation.hpp"
#include "router/io/handover.hpp"
#include "router/io/listener.hpp"
#include "relay.hpp"

#include <list>
#include <unordered_map>

namespace pg_ha::router {

class Client;

// What the connections of one router share.
struct ClientContext {
    const Options &options;
    Cluster &cluster;
    Pooling &pooling;
    Counters &counters;
    TlsContext tls{};
    std::unordered_map<std::uint64_t, Client *> by_cancel_key{};
    std::shared_ptr<int> broadcasts = std::make_shared<int>(); // each cancel request to all members holds a copy

    // After an update: the earlier program while it has sessions, and the later one once it takes them.
    std::optional<Handover> predecessor{};
    Handover *successor = nullptr;
    Handover *later_program = nullptr; // also while it takes none

    // Returns the session that a cancel request names. If there is none, it passes the request to the predecessor.
    Relay *session_to_cancel(std::string_view request);

    // A session of this client has lost its guard. See Identity::client_key().
    void end_sessions_of(std::string_view client_key, const Relay *spared = nullptr);
};

struct Refusal {
    const char *reason; // for the metrics
    Error error;
};

class Client {
public:
    // `ended` is called once, and must not destroy the client at once.
    Client(ClientContext &context, std::shared_ptr<Stream> socket, std::function<void()> ended);
    Client(const Client &) = delete;
    Client &operator=(const Client &) = delete;
    ~Client();

    // One of these two follows the construction. A client with a refusal may only cancel.
    void expect_startup(Port port, std::optional<Refusal> refusal);
    void continue_session(std::string_view handed);

    // Gives an idle session without TLS to the successor, with bytes that the session has not seen yet. Returns false
    // if the session stays.
    bool hand_over(std::string_view unread = {});

    void end_between_transactions(const Error &error);
    void end_now(const Error &error);

    Relay *relay() { return relay_ && ended_ && !console_ ? &*relay_ : nullptr; }
    Port port() const { return port_; }
    Instant connected_at() const { return connected_at_; }
    const Stream &stream() const { return *stream_.stream; }
    std::size_t memory_bytes();

private:
    Stream::Handlers stream_handlers();
    Relay::Handlers relay_handlers();
    void read_startup(std::string_view bytes);
    void negotiate(const StartupPacket &packet);
    void start_tls();
    void begin_session(StartupPacket &packet);
    void end_session();
    void cancel(const StartupPacket &packet);
    void refuse(const char *reason, const std::optional<Error> &error, std::string_view parameters = {});
    void end();

    ClientContext &context_;
    Instant connected_at_ = context_.pooling.now();
    Port port_ = Port::write;
    std::unique_ptr<Refusal> refusal_;
    std::function<void()> ended_; // empty once it has been called
    CloseStream stream_;
    Timer login_timer_;
    std::string startup_;
    int negotiations_ = 0;
    std::optional<Relay> relay_;
    std::unique_ptr<Console> console_;
    std::list<Cancellation> cancellations_;
    std::shared_ptr<int> broadcast_;
    std::size_t cancellations_left_ = 0;
};

} // namespace pg_ha::router
