// SPDX-License-Identifier: PostgreSQL
//
// Runs each of the driver's disk jobs in a thread, and serves the network until it ends.
#pragma once

#include "driver/disk_jobs.hpp"
#include "runtime.hpp"

#include <future>

namespace pg_ha {

// The destructor waits for the job, so it must run before that of anything that a job uses.
class DiskThread final : public DiskJobs {
public:
    // Once `is_ending` returns true, the network is no longer served.
    explicit DiskThread(Runtime &runtime, std::function<bool()> is_ending = {})
        : runtime_(runtime), is_ending_(std::move(is_ending)) {}

    std::optional<bool> start(Job job) override;
    bool can_wait() const override { return !runtime_.is_in_handler(); }
    std::optional<bool> wait(bool serves_network) override;

private:
    std::optional<bool> result_within(Duration limit);

    Runtime &runtime_;
    std::function<bool()> is_ending_;
    std::future<bool> result_;
};

} // namespace pg_ha
