// SPDX-License-Identifier: PostgreSQL
//
// Measures CPU, memory, disk space and disk I/O from Linux's /proc and /sys. If a cgroup limits this process, the
// values describe that cgroup. A value that the kernel does not provide stays unknown.
#pragma once

#include "core/resources.hpp"

#include <string>
#include <vector>

namespace pg_ha {

class HostMeter {
public:
    // `root` is the directory that contains proc and sys: empty, except in tests.
    HostMeter(std::string root, std::string data_directory, std::string wal_directory);

    // `now` is in seconds on a steady clock. Rates cover the time since the previous call, so the first has none.
    ResourceReport measure(double now);

private:
    // Which files to read. Limits and devices rarely change, so they are looked up only now and then.
    struct Sources {
        // The CPUs that this process may run on, by number. Empty if that is unknown.
        std::vector<bool> cpus;

        // The smallest CPU quota of this process's cgroups, in cores, and the file with that cgroup's CPU time.
        double cpu_quota = INFINITY;
        std::string cpu_usage_file;

        // The smallest memory limit in bytes, and the directory of that cgroup.
        double memory_limit = INFINITY;
        std::string memory_cgroup;

        // Pressure stall information is in the files pressure_prefix + "cpu" + pressure_suffix, and so on.
        std::string pressure_prefix, pressure_suffix;

        // The statistics file of each block device.
        std::vector<std::string> devices;

        bool operator==(const Sources &) const = default;
    };

    // Totals that only grow. Times are in seconds.
    struct Counters {
        double at = NAN;
        double cpu_ticks = NAN, cpu_idle_ticks = NAN, cgroup_cpu = NAN;
        double cpu_stall = NAN, memory_stall = NAN, io_stall = NAN;
        double read_bytes = NAN, written_bytes = NAN;
        std::array<double, 2> device_busy{NAN, NAN};
    };

    Sources find_sources() const;
    void find_limits(const std::string &controllers, const std::string &path, Sources &found) const;
    void measure_cpu(Counters &now, ResourceReport &report) const;
    void measure_memory(ResourceReport &report) const;
    void measure_pressure(Counters &now, ResourceReport &report) const;
    void measure_io(Counters &now, ResourceReport &report) const;

    std::string root_, data_directory_, wal_directory_;
    Sources sources_;
    double sources_due_ = 0;
    Counters before_;
};

} // namespace pg_ha
