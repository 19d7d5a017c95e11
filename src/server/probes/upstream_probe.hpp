// SPDX-License-Identifier: PostgreSQL
//
// Asks a PostgreSQL server for its role and its WAL, in the replication protocol. A thread does the work, and calls
// nothing of PostgreSQL. No call here waits for that thread.
#pragma once

#include "driver/following.hpp"

#include <future>

namespace pg_ha {

struct UpstreamAnswer {
    enum class State : std::uint8_t {
        unknown,  // it may be anything, also a primary
        stopped,  // its host refuses the connection
        changing, // it starts or stops
        standby,
        primary,
    };
    State state = State::unknown;
    Instant asked = long_ago;

    // Why it cannot be followed. Empty for a standby and a primary, which have the other fields.
    std::string error{};
    WalExtent wal{};

    // For people, with the server as the subject.
    [[nodiscard]] std::string words() const {
        return !error.empty() ? error : state == State::primary ? "is a primary" : "is a standby";
    }
};

class UpstreamProbe {
public:
    // Does nothing unless the last question is answered, and older than `interval`.
    void ask(const Endpoint &server, const std::string &login, Duration interval, Instant now);
    const UpstreamAnswer &newest();

    [[nodiscard]] bool is_waiting() const { return pending_.valid(); }

private:
    std::future<UpstreamAnswer> pending_;
    UpstreamAnswer newest_;
    Instant asked_ = long_ago;
};

} // namespace pg_ha
