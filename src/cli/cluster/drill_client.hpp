// SPDX-License-Identifier: PostgreSQL
//
// A client as an application should be: it names all servers, writes one row after the other, and connects again after an
// error.  It remembers what it was told.
#pragma once

#include "client/session.hpp"

#include <atomic>
#include <chrono>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>

namespace pg_ha::cli {

class DrillClient {
public:
    using Clock = std::chrono::steady_clock;

    DrillClient(Conninfo conninfo, std::string table);
    ~DrillClient();
    DrillClient(const DrillClient &) = delete;
    DrillClient &operator=(const DrillClient &) = delete;

    void stop();
    std::uint64_t acknowledged() const { return acknowledged_; }
    double longest_pause(); // in seconds, since the last call
    std::map<std::string, unsigned> errors();
    // Rows with an answer that this server has not.  Only after stop().
    std::uint64_t missing_on(Session &server) const;

private:
    void work();
    void write_rows();
    void heard();

    const Conninfo conninfo_;
    const std::string table_;
    std::uint64_t row_ = 0; // the thread's alone, as the next one
    std::set<std::uint64_t> unanswered_;
    std::atomic<bool> stopped_ = false;
    std::atomic<std::uint64_t> acknowledged_ = 0;
    std::mutex mutex_; // of what follows
    Clock::time_point last_ = Clock::now();
    double longest_ = 0;
    std::map<std::string, unsigned> errors_;
    std::thread thread_;
};

} // namespace pg_ha::cli
