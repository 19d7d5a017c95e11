// SPDX-License-Identifier: PostgreSQL
//
// The port by which the driver waits for a disk without blocking the network. It runs one job at a time.
#pragma once

#include <functional>
#include <optional>

namespace pg_ha {

class DiskJobs {
public:
    // Returns whether it has succeeded. It may run in another thread, so it must call neither PostgreSQL nor the core.
    using Job = std::function<bool()>;

    virtual ~DiskJobs() = default;

    // Returns the result if the job ends within a moment.
    virtual std::optional<bool> start(Job job) = 0;

    // False while wait() must not be called. The owner then calls Driver::wait_for_disk() or Driver::disk_finished().
    virtual bool can_wait() const = 0;

    // Returns the result once the job has ended. With `serves_network`, it may return sooner, and may call the driver.
    virtual std::optional<bool> wait(bool serves_network) = 0;
};

} // namespace pg_ha
