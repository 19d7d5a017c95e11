// SPDX-License-Identifier: PostgreSQL
//
// Runs the probes that access files in the process "pg_ha probes", a child of the node worker.
//
// A thread that waits for a disk cannot be killed, and would keep the node worker, and so the server, from stopping.
// The child has none of the server's shared memory or descriptors, and no process ever waits for it.
#pragma once

#include "core/fitness.hpp"

#include <sys/types.h>

namespace pg_ha {

struct FileProbeExchange;

class FileProbes {
public:
    FileProbes(); // throws std::system_error if there is no process or no memory
    ~FileProbes();
    FileProbes(const FileProbes &) = delete;
    FileProbes &operator=(const FileProbes &) = delete;

    // Collects the results. Returns false if the child has ended.
    bool update(Duration elapsed);

    // For a standby: the child flushes its writes for as long as the primary's disk stalls.
    void test_flushes(bool primary_stalls);
    bool has_flushed() const;

    // How long the child's current access to a disk has lasted.
    Duration access_time() const { return access_time_; }

    std::vector<Finding> storage_findings() const;
    bool data_directory_fails() const;

private:
    void collect_results();
    void watch_disk_access(Duration elapsed);

    FileProbeExchange *exchange_;
    pid_t child_ = 0;
    std::uint32_t results_version_ = 0;
    std::uint32_t access_version_ = 0;
    std::string place_; // that the child is accessing, if any
    Duration access_time_{0};
    std::uint32_t stalls_ = 0;
    std::uint32_t flushed_in_stall_ = 0;
    std::vector<Finding> storage_findings_;
    bool data_directory_fails_ = false;
};

// A write that takes longer is reported as disk_hangs.
inline constexpr std::chrono::seconds disk_timeout{3};

// From then on the standbys test their own disks, so that they have the result when the primary needs it.
inline constexpr std::chrono::seconds disk_stall_time{1};

} // namespace pg_ha
