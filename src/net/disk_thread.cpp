// SPDX-License-Identifier: PostgreSQL
#include "disk_thread.hpp"

#include "os/signals_blocked.hpp"

#include <system_error>

namespace pg_ha {

namespace {

// So short a pause delays no heartbeat noticeably.
constexpr Duration blocking_disk_wait = std::chrono::milliseconds(20);

constexpr Duration disk_poll_interval = std::chrono::milliseconds(2);

} // namespace

std::optional<bool> DiskThread::start(Job job) {
    try {
        const os::SignalsBlocked blocked;
        result_ = std::async(std::launch::async, job);
    } catch (const std::system_error &) {
        return job(); // the host has no thread to spare
    }
    return result_within(blocking_disk_wait);
}

std::optional<bool> DiskThread::wait(bool serves_network) {
    if (!serves_network || (is_ending_ && is_ending_()))
        return result_.get();
    runtime_.run_one_for(disk_poll_interval);
    return result_within(Duration{0});
}

std::optional<bool> DiskThread::result_within(Duration limit) {
    if (result_.wait_for(limit) != std::future_status::ready)
        return std::nullopt;
    return result_.get();
}

} // namespace pg_ha
