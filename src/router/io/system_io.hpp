// SPDX-License-Identifier: PostgreSQL
//
// The router's real host: the loop, with Asio's connections and DNS, worker threads, and OpenSSL's random bytes.
#pragma once

#include "workers.hpp"

namespace pg_ha::router {

class SystemIo final : public Loop {
public:
    using Loop::Loop;

    Operation connect(const Address &address, Connected done) override;
    Operation resolve(const Endpoint &host, Resolved done) override;
    Operation compute(std::function<void()> work, std::function<void()> done) override;
    std::string random_bytes(std::size_t count) override;

    Workers &workers() { return workers_; }

private:
    Workers workers_{*this};
    std::string unused_random_bytes_;
};

} // namespace pg_ha::router
