// SPDX-License-Identifier: PostgreSQL
//
// A client's connection: the TLS handshake and the startup packet, and then a session or a cancel request.
#pragma once

#include "router/io/cancellation.hpp"
#include "relay.hpp"

#include <list>
#include <unordered_map>

namespace pg_ha::router {

enum class Port { write, read, split };

// What the connections of one router share.
struct ClientContext {
    const Options &options;
    Cluster &cluster;
    Counters &counters;
    TlsContext tls{};
    std::unordered_map<std::uint64_t, Relay *> by_cancel_key{};
    std::shared_ptr<int> broadcasts = std::make_shared<int>(); // each cancel request to all members holds a copy
};

class Client {
public:
    // A client beyond the limit may only cancel. `ended` is called once, and must not destroy the client at once.
    Client(ClientContext &context, Socket socket, Port port, bool beyond_limit, std::function<void()> ended);
    Client(const Client &) = delete;
    Client &operator=(const Client &) = delete;
    ~Client() { forget_cancel_key(); }

    Relay *relay() { return relay_ && ended_ ? &*relay_ : nullptr; }
    bool is_read_only() const { return options_.read_only; }
    bool splits() const { return options_.splits; }

private:
    void read_startup(std::string_view bytes);
    void negotiate(const StartupPacket &packet);
    void begin_session(const StartupPacket &packet);
    void cancel(std::uint64_t key);
    void refuse(const char *reason, const Error &error);
    void end();
    void forget_cancel_key();

    ClientContext &context_;
    SessionOptions options_;
    bool beyond_limit_;
    std::function<void()> ended_; // empty once it has been called
    CloseStream stream_;
    Timer login_timer_;
    std::string startup_;
    int negotiations_ = 0;
    std::optional<Relay> relay_;
    std::list<Cancellation> cancellations_;
    std::shared_ptr<int> broadcast_;
    std::size_t cancellations_left_ = 0;
};

} // namespace pg_ha::router
