// SPDX-License-Identifier: PostgreSQL
//
// The meter reads a directory that stands in for /proc and /sys.
#include "driver/host_meter.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

namespace pg_ha {
namespace {

class HostMeterTest : public ::testing::Test {
protected:
    static constexpr double mb = 1024 * 1024;

    void SetUp() override {
        put("proc/meminfo", "MemTotal:  8388608 kB\nMemFree:  1024 kB\nMemAvailable:  4194304 kB\n");
        put("proc/self/status", "Name:\tpostgres\nCpus_allowed:\t3\nCpus_allowed_list:\t0-1\n");
        cpu_ticks(0, 0);
    }
    void TearDown() override { std::filesystem::remove_all(root); }

    void put(const std::string &name, const std::string &text) const {
        const std::filesystem::path path = root + "/" + name;
        std::filesystem::create_directories(path.parent_path());
        std::ofstream(path) << text;
    }

    // Of each of CPUs 0 and 1. CPU 2 is always idle.
    void cpu_ticks(int busy, int idle) const {
        const std::string ticks = " " + std::to_string(busy) + " 0 0 " + std::to_string(idle) + " 0 0 0 0 0 0\n";
        put("proc/stat", "cpu  1 1 1 1 1 1 1 1 0 0\ncpu0" + ticks + "cpu1" + ticks + "cpu2 0 0 0 " +
                             std::to_string(busy + idle) + " 0 0 0 0 0 0\nintr 5\n");
    }

    void stalled(const std::string &name, int microseconds) const {
        put(name, "some avg10=0.00 avg60=0.00 avg300=0.00 total=" + std::to_string(microseconds) +
                      "\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n");
    }

    const std::string root = ::testing::TempDir() + "host_meter_" + std::to_string(::getpid());
    HostMeter meter{root, root, root + "/proc"};
};

TEST_F(HostMeterTest, AHostWithoutLimits) {
    struct stat status {};
    ASSERT_EQ(::stat(root.c_str(), &status), 0);
    const std::string device =
        "sys/dev/block/" + std::to_string(major(status.st_dev)) + ":" + std::to_string(minor(status.st_dev)) + "/stat";
    put("proc/self/cgroup", "0::/system.slice/postgresql.service\n");
    put("sys/fs/cgroup/system.slice/postgresql.service/cpu.max", "max 100000\n");
    put("sys/fs/cgroup/system.slice/postgresql.service/memory.max", "max\n");
    put(device, "  1 0 1000 0 1 0 2000 0 0 100 0\n");
    stalled("proc/pressure/io", 1000000);
    EXPECT_TRUE(std::isnan(meter.measure(100)[Resource::cpu_used])) << "a rate needs two measurements";

    cpu_ticks(150, 50);
    put(device, "  1 0 5096 0 1 0 10192 0 0 600 0\n");
    stalled("proc/pressure/io", 2200000);
    const ResourceReport report = meter.measure(102);
    EXPECT_EQ(report[Resource::cpu_cores], 2);
    EXPECT_EQ(report[Resource::cpu_used], 0.75) << "the CPU that the server may not use does not count";
    EXPECT_EQ(report[Resource::memory_size], 8192 * mb);
    EXPECT_EQ(report[Resource::memory_available], 4096 * mb);
    EXPECT_EQ(report[Resource::disk_read_rate], 1 * mb) << "a device with both directories counts once";
    EXPECT_EQ(report[Resource::disk_write_rate], 2 * mb);
    EXPECT_EQ(report[Resource::disk_busy], 0.25);
    EXPECT_EQ(report[Resource::io_pressure], 0.6);
    EXPECT_TRUE(std::isnan(report[Resource::cpu_pressure]));
    EXPECT_GT(report[Resource::data_disk_size], 0);
    EXPECT_LE(report[Resource::wal_disk_free], report[Resource::wal_disk_size]);

    put(device, "  1 0 0 0 1 0 0 0 0 0 0\n");
    EXPECT_TRUE(std::isnan(meter.measure(104)[Resource::disk_read_rate])) << "the counter was reset";
}

TEST_F(HostMeterTest, TheSmallestLimitOfAnyAncestorApplies) {
    put("proc/self/cgroup", "0::/pod/database\n");
    put("sys/fs/cgroup/pod/cpu.max", "50000 100000\n");
    put("sys/fs/cgroup/pod/cpu.stat", "usage_usec 1000000\n");
    put("sys/fs/cgroup/pod/memory.max", "4294967296\n");
    put("sys/fs/cgroup/pod/database/memory.max", "1073741824\n");
    put("sys/fs/cgroup/pod/database/memory.current", "1073741824\n");
    put("sys/fs/cgroup/pod/database/memory.stat", "file 999\ninactive_file 104857600\nactive_file 52428800\n");
    stalled("sys/fs/cgroup/pod/database/cpu.pressure", 0);
    stalled("proc/pressure/cpu", 0);
    meter.measure(100);

    put("sys/fs/cgroup/pod/cpu.stat", "usage_usec 1900000\n");
    stalled("sys/fs/cgroup/pod/database/cpu.pressure", 1600000);
    const ResourceReport report = meter.measure(102);
    EXPECT_EQ(report[Resource::cpu_cores], 0.5);
    EXPECT_EQ(report[Resource::cpu_used], 0.9);
    EXPECT_EQ(report[Resource::cpu_pressure], 0.8);
    EXPECT_EQ(report[Resource::memory_size], 1024 * mb);
    EXPECT_EQ(report[Resource::memory_available], 150 * mb);

    put("sys/fs/cgroup/pod/database/memory.max", "2147483648\n");
    EXPECT_EQ(meter.measure(140)[Resource::memory_size], 2048 * mb) << "a changed limit is noticed";
}

// The process sees the host's path of its cgroup, but that cgroup is mounted as the root.
TEST_F(HostMeterTest, AContainerWithCgroupsOfVersion1) {
    put("proc/self/cgroup", "5:cpuset:/docker/1\n4:memory:/docker/1\n2:cpu,cpuacct:/docker/1\n0::/\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "100000\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    put("sys/fs/cgroup/cpuacct/cpuacct.usage", "0\n");
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n");
    put("sys/fs/cgroup/memory/memory.usage_in_bytes", "268435456\n");
    put("sys/fs/cgroup/memory/memory.stat", "active_file 7\ntotal_inactive_file 1048576\ntotal_active_file 0\n");
    meter.measure(100);

    put("sys/fs/cgroup/cpuacct/cpuacct.usage", "500000000\n");
    const ResourceReport report = meter.measure(102);
    EXPECT_EQ(report[Resource::cpu_cores], 1);
    EXPECT_EQ(report[Resource::cpu_used], 0.25);
    EXPECT_EQ(report[Resource::memory_size], 512 * mb);
    EXPECT_EQ(report[Resource::memory_available], 257 * mb);

    put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    const ResourceReport unlimited = meter.measure(140);
    EXPECT_EQ(unlimited[Resource::cpu_cores], 2);
    EXPECT_EQ(unlimited[Resource::memory_size], 8192 * mb);
}

TEST_F(HostMeterTest, WhatCannotBeReadIsUnknown) {
    put("proc/stat", "cpu\ncpu\ncpux y\n");
    put("proc/meminfo", "MemTotal: much");
    put("proc/self/status", "Cpus_allowed_list:\t0-99999999999\n");
    put("proc/self/cgroup", "\n:\n0::no slash\n");
    put("proc/pressure/cpu", "some \n");
    HostMeter lost(root, root + "/missing", root + "/missing");
    lost.measure(100);
    ResourceReport report = lost.measure(102);
    report.set(Resource::cpu_cores, NAN); // counted by lines
    EXPECT_TRUE(report.empty());
}

} // namespace
} // namespace pg_ha
