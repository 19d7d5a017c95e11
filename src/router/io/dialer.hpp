// SPDX-License-Identifier: PostgreSQL
//
// Opens a connection to a member, up to the end of the TLS handshake.
#pragma once

#include "router/protocol/startup.hpp"
#include "stream.hpp"

namespace pg_ha::router {

// What all connections to members have in common.
struct DialSettings {
    Loop &io;
    const Options &options;
    TlsContext tls;
};

// Destroying it cancels the attempt.
class Dialer {
public:
    struct Result {
        std::shared_ptr<Stream> stream{}; // null: it has failed
        Channel channel{};
        std::string failure{};
    };

    // `done` is called once, later, and may destroy the dialer.
    Dialer(const DialSettings &settings, const Address &address, std::string host, std::function<void(Result)> done);

private:
    void connected();
    void tls_answered(std::string_view answer);
    void finish();
    void fail(const std::string &reason);

    const DialSettings &settings_;
    std::string host_;
    std::function<void(Result)> done_;
    boost::asio::ip::tcp::socket socket_;
    CloseStream stream_;
    std::shared_ptr<Dialer *> self_ = std::make_shared<Dialer *>(this); // handlers hold a weak pointer
};

} // namespace pg_ha::router
