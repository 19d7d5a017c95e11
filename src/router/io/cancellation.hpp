// SPDX-License-Identifier: PostgreSQL
//
// Passes a cancel request to one member. A session keeps its first cancel key when it moves, and each of its backends
// knows that key, so the request works through any router.
#pragma once

#include "dialer.hpp"

namespace pg_ha::router {

class Cancellation {
public:
    // `done` is called when the server has acted, or cannot be reached. With the ID of the session's `backend`, the
    // server terminates that backend instead.
    Cancellation(const DialSettings &settings, const Address &address, const std::string &host, std::uint64_t key,
                 const std::string &tail, const std::function<void()> &done, const routing::ConnectionId &backend = {})
        : dialer_(settings, address, host, [this, key, tail, done, backend](Dialer::Result result) {
              if (!result.stream)
                  return done();
              stream_.reset(std::move(result.stream));
              stream_->start({.received = [](std::string_view) {}, .closed = [done](const std::string &) { done(); }});
              const std::string facts = client_facts(nullptr, tail);
              const routing::Request request{
                  .purpose = routing::Purpose::cancel, .connection = backend, .cancel_key = key, .client_facts = facts};
              std::string hello = greeting("", request, result.channel);
              stream_->send(hello);
          }) {}

private:
    CloseStream stream_;
    Dialer dialer_;
};

} // namespace pg_ha::router
