// SPDX-License-Identifier: PostgreSQL
//
// What pooled clients have done. Roles come and go, as with credentials that last an hour, so the figures of an unused
// pool are forgotten. Those of a database must never decrease.
#pragma once

#include "router/protocol/startup.hpp"

#include <chrono>
#include <map>
#include <memory>
#include <utility>

namespace pg_ha::router {

// Times are in nanoseconds.
struct Work {
    std::uint64_t transactions = 0;
    std::uint64_t requests = 0;
    std::uint64_t assignments = 0;
    std::uint64_t bytes_received = 0;
    std::uint64_t bytes_sent = 0;
    std::uint64_t transaction_time = 0;
    std::uint64_t request_time = 0;
    std::uint64_t wait_time = 0;
};

struct WorkHistory {
    static constexpr std::chrono::seconds period{60};
    Work total;
    Work at_start; // of the last whole period
    Work at_end;
};

struct PoolWork {
    Work &of_database;
    std::uint64_t transactions = 0;
    std::uint64_t wait_time = 0;
    int unused_periods = 0;
};

class WorkLedger {
public:
    // A monitoring system reads the last figures in that time.
    static constexpr int unused_periods_max = 10;

    // Only for a client that has logged in, which holds the result while it is connected.
    std::shared_ptr<PoolWork> of(const PoolName &name) {
        std::shared_ptr<PoolWork> &work = pools_[name];
        if (!work)
            work = std::make_shared<PoolWork>(PoolWork{databases_[name.database].total});
        work->unused_periods = 0;
        return work;
    }

    void end_period() {
        for (auto &[name, history] : databases_)
            history.at_start = std::exchange(history.at_end, history.total);
        for (const auto &[name, work] : pools_)
            work->unused_periods += work.use_count() == 1 ? 1 : 0;
        std::erase_if(pools_, [](const auto &entry) { return entry.second->unused_periods > unused_periods_max; });
    }

    [[nodiscard]] const std::map<PoolName, std::shared_ptr<PoolWork>> &pools() const { return pools_; }
    [[nodiscard]] const std::map<std::string, WorkHistory> &databases() const { return databases_; }

private:
    std::map<std::string, WorkHistory> databases_;
    std::map<PoolName, std::shared_ptr<PoolWork>> pools_;
};

} // namespace pg_ha::router
