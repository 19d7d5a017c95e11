// SPDX-License-Identifier: PostgreSQL
#include "downtime.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

namespace pg_ha::cli {

namespace {

// The job that is free first takes the next database.
double seconds_with_jobs(const std::vector<double> &databases, unsigned jobs) {
    std::vector<double> ends(jobs);
    for (const double seconds : databases)
        *std::ranges::min_element(ends) += seconds;
    return std::ranges::max(ends);
}

} // namespace

unsigned upgrade_jobs() {
    constexpr unsigned jobs_max = 8;
    return std::clamp(std::thread::hardware_concurrency(), 1U, jobs_max);
}

double seconds_of(const std::function<void()> &work) {
    const auto start = std::chrono::steady_clock::now();
    work();
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
}

double TrialTimes::expected_downtime(unsigned jobs) const {
    // Beyond its check, pg_upgrade starts the old server once and the new one twice. The member restarts too.
    constexpr int restarts = 4;
    // pg_upgrade links the files, the primary packs them, and the standbys unpack and link theirs.
    constexpr int passes_over_files = 3;
    return initdb + restarts * restart + check + roles + passes_over_files * packing + seconds_with_jobs(dumps, jobs) +
           seconds_with_jobs(restores, jobs) + seconds_with_jobs(statistics, jobs);
}

} // namespace pg_ha::cli
