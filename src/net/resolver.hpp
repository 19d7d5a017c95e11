// SPDX-License-Identifier: PostgreSQL
//
// From pg_ha.peers and pg_ha.listen_addresses to addresses.  Numeric addresses and "localhost"
// (always 127.0.0.1) need no lookup.  Other names need getaddrinfo, which may block for many seconds:
// it runs in a thread of its own that calls nothing else, has every signal blocked and hands its
// result over in a future.  So a name server that hangs delays a new link, never a heartbeat.
// A name is looked up when there is no address yet or all known ones failed, at most once in 5 s.  An address where
// somebody else answers has failed, too: it may have been the peer's until a moment ago.
#pragma once

#include "runtime.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <functional>
#include <future>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha {

class Resolver {
public:
    Resolver(Endpoint endpoint, LookupFunction lookup); // none: ask the system

    // Where to dial next; nothing: not known, or not known yet.  `failed`: the last address led to
    // no link.  Never blocks.
    const boost::asio::ip::tcp::endpoint *next(bool failed);
    const std::string &error() const { return error_; } // of the last lookup; empty: none has failed

    // The peer has connected from this address.  It is dialled while the name has never been resolved.
    void suggest(const boost::asio::ip::address &address) { suggested_.emplace(address, endpoint_.port); }
    // True if the host is a name, and no lookup contradicts this address.
    bool may_resolve_to(const boost::asio::ip::tcp::endpoint &address);

private:
    void start_lookup();
    bool take_result();

    Endpoint endpoint_;
    LookupFunction lookup_;
    std::future<Lookup> background_; // valid while a lookup is under way
    std::vector<boost::asio::ip::tcp::endpoint> addresses_;
    std::optional<boost::asio::ip::tcp::endpoint> suggested_;
    std::size_t index_ = 0;
    bool numeric_ = false;
    std::chrono::steady_clock::time_point next_lookup_{};
    std::string error_;
};

// Numeric address, "localhost" or "*"; throws std::system_error for anything else.
std::vector<boost::asio::ip::tcp::endpoint> listen_endpoints(const std::vector<std::string> &addresses,
                                                             std::uint16_t port);

} // namespace pg_ha
