// SPDX-License-Identifier: PostgreSQL
//
// Opens a connection to a member, up to the end of the TLS handshake.
#pragma once

#include "io.hpp"
#include "router/protocol/startup.hpp"

namespace pg_ha::router {

// What all connections to members have in common.
struct DialSettings {
    Io &io;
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

    [[nodiscard]] bool is_connected() const { return stream_.stream != nullptr; }

private:
    void connected(std::shared_ptr<Stream> stream);
    void tls_answered(std::string_view answer);
    void finish();
    void fail(const std::string &reason);

    const DialSettings &settings_;
    std::string host_;
    std::function<void(Result)> done_;
    Io::Operation connecting_;
    CloseStream stream_;
};

} // namespace pg_ha::router
