// SPDX-License-Identifier: PostgreSQL
//
// The jobs, as rows in the database postgres, so that the next primary finds them. As in config/store.hpp, the rows are
// in a materialized view. All functions need a transaction.
#pragma once

#include "config/server.hpp"

#include <optional>

namespace pg_ha::jobs {

inline constexpr std::string_view job_running = "running";
inline constexpr std::string_view job_done = "done";
inline constexpr std::string_view job_failed = "failed";
inline constexpr std::string_view job_cancelled = "cancelled";

// pg_hactl begins its last words with this if it fails.
inline constexpr std::string_view error_prefix = "pg_hactl: error: ";

struct Job {
    int64 id = 0;

    // The words after "pg_hactl", without -D. None of them has a space.
    std::string command;

    std::string state{job_running};
    std::string requested_by{};

    // Both are a TimestampTz.
    int64 requested_at = 0, updated_at = 0;

    // The member that has started the command last, and how often any member has.
    std::string member{};
    int starts = 0;

    std::string output{};

    void fail(const std::string &reason);
};

// Oldest first. Only the last job can be running.
std::vector<Job> stored_jobs();
std::optional<Job> running_job();

// Keeps other changes out until the end of the transaction.
void lock_jobs();

// False if another transaction has that lock.
bool try_lock_jobs();

// Adds the job or replaces it, and sets updated_at. Needs the lock.
void store_job(const Job &job);

} // namespace pg_ha::jobs
