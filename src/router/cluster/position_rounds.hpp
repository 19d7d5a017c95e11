// SPDX-License-Identifier: PostgreSQL
//
// A read on the split port needs the primary's WAL position from a moment after the read began. In each round, one of
// the waiting sessions asks its own backend, and the answer serves all of them. A read must never get the answer of a
// round that began before it.
#pragma once

#include "router/io/io.hpp"
#include "routing/messages.hpp"

#include <deque>

namespace pg_ha::router {

class PositionRounds {
public:
    struct Waiter {
        // Returns false if it cannot ask now. Otherwise it calls answer() later, unless its backend fails.
        std::function<bool(std::uint64_t round)> ask;
        std::function<void(const routing::Position &)> give;
    };

    explicit PositionRounds(Io &io) : io_(io), watchdog_(io) {}

    // Destroying the waiter ends its wait. Neither function calls a waiter at once.
    void wait(const std::shared_ptr<Waiter> &waiter);
    void answer(std::uint64_t round, const routing::Position &position);

private:
    struct Entry {
        std::uint64_t first_round;
        std::weak_ptr<Waiter> waiter;
    };

    void schedule();
    void serve();
    void begin_round();
    void watch();

    Io &io_;
    std::deque<Entry> waiting_;
    std::uint64_t begun_ = 0;
    std::uint64_t answered_ = 0;
    routing::Position position_;
    bool is_scheduled_ = false;
    Timer watchdog_;
};

} // namespace pg_ha::router
