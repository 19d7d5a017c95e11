// SPDX-License-Identifier: PostgreSQL
//
// What a member reports about its host and its server, for people and for monitoring. No decision of the protocol
// reads it. One table defines the values for heartbeats, ha_resources, /pg_ha and /metrics.
#pragma once

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>

namespace pg_ha {

// The numbers are positions on the wire and among the columns of ha_resources, so new values go at the end.
enum class Resource : std::uint8_t {
    cpu_cores,
    cpu_used,
    cpu_pressure,
    memory_size,
    memory_available,
    memory_pressure,
    data_disk_size,
    data_disk_free,
    wal_disk_size,
    wal_disk_free,
    disk_read_rate,
    disk_write_rate,
    disk_busy,
    io_pressure,
    sessions,
    max_connections,
    wal_rate,
    commit_latency,
    archive_mode,
    archive_failure,
    last_backup,
    pending_restart,
    server_version,
    pg_ha_version,
    config_version,
    config_drift,
    copied_segments,
    copy_failures,
    backup_seconds,
    apply_delay,
    awaits_apply_delay,
    cache_warm,
    cache_pending,
};
inline constexpr std::size_t resource_count = static_cast<std::size_t>(Resource::cache_pending) + 1;

enum class ResourceType : std::uint8_t {
    real,
    ratio, // 0 to 1
    integer,
    flag, // 0 or 1
    time, // seconds since 1970
};

struct ResourceInfo {
    const char *name;
    ResourceType type;

    // Values are rounded to multiples of 1 / steps_per_unit. It is part of the wire format.
    double steps_per_unit;

    const char *help;
};

inline constexpr double steps_of_kb = 1.0 / 1024;
inline constexpr double steps_of_mb = steps_of_kb / 1024;

inline constexpr std::array<ResourceInfo, resource_count> resource_table = {{
    {"cpu_cores", ResourceType::real, 100, "CPUs that the server may use, or its cgroup's quota."},
    {"cpu_used_ratio", ResourceType::ratio, 100, "Share of those CPUs that is in use."},
    {"cpu_pressure_ratio", ResourceType::ratio, 100, "Share of time in which a process waited for a CPU."},
    {"memory_bytes", ResourceType::integer, steps_of_mb, "Memory of the host, or the limit of the server's cgroup."},
    {"memory_available_bytes", ResourceType::integer, steps_of_mb, "Memory that is free or holds reclaimable cache."},
    {"memory_pressure_ratio", ResourceType::ratio, 100, "Share of time in which a process waited for memory."},
    {"data_disk_bytes", ResourceType::integer, steps_of_mb, "Size of the data directory's file system."},
    {"data_disk_free_bytes", ResourceType::integer, steps_of_mb, "Space on it that PostgreSQL can still use."},
    {"wal_disk_bytes", ResourceType::integer, steps_of_mb, "Size of the file system of pg_wal."},
    {"wal_disk_free_bytes", ResourceType::integer, steps_of_mb, "Space on it that PostgreSQL can still use."},
    {"disk_read_bytes_per_second", ResourceType::integer, steps_of_kb, "Reads from the data and WAL devices."},
    {"disk_write_bytes_per_second", ResourceType::integer, steps_of_kb, "Writes to the data and WAL devices."},
    {"disk_busy_ratio", ResourceType::ratio, 100, "Share of time in which the busier device had a request."},
    {"io_pressure_ratio", ResourceType::ratio, 100, "Share of time in which a process waited for disk I/O."},
    {"sessions", ResourceType::integer, 1, "Client sessions."},
    {"max_connections", ResourceType::integer, 1, "The setting max_connections."},
    {"wal_bytes_per_second", ResourceType::integer, steps_of_kb, "WAL that the primary writes."},
    {"commit_seconds", ResourceType::real, 1e5, "Mean latency of commits that wait for standbys, on the primary."},
    {"archive_mode", ResourceType::flag, 1, "1 if archive_mode is not off."},
    {"archive_failure_seconds", ResourceType::integer, 1, "How long archiving has failed, if the server archives."},
    {"last_backup_time", ResourceType::time, 1, "End of the newest base backup that pg_wal has a history file of."},
    {"pending_restart", ResourceType::flag, 1, "1 if a changed setting takes effect only after a restart."},
    {"server_version", ResourceType::integer, 1, "Version of PostgreSQL, as in server_version_num."},
    {"pg_ha_version", ResourceType::integer, 1, "Version of the pg_ha library, two digits for each of three parts."},
    {"config_version", ResourceType::integer, 1, "Version of the cluster's settings and rules that is loaded."},
    {"config_drift", ResourceType::flag, 1, "1 if the member overrides that version, or could not apply it."},
    {"second_copied_segments", ResourceType::integer, 1, "Position of the copy to the second repository, in segments."},
    {"second_copy_failures", ResourceType::integer, 1, "Copies of WAL to the second repository that failed in a row."},
    {"running_backup_seconds", ResourceType::integer, 1, "How long the current scheduled backup has run."},
    {"apply_delay_seconds", ResourceType::real, 1000, "The setting recovery_min_apply_delay of a standby."},
    {"awaits_apply_delay", ResourceType::flag, 1, "1 if a read replica cannot stream before that delay has passed."},
    {"cache_warm_ratio", ResourceType::ratio, 100, "Share of the primary's working set that a standby has cached."},
    {"cache_pending_bytes", ResourceType::integer, steps_of_mb, "What a standby is still going to read of that set."},
}};

// Plain data, fit for shared memory. All zero means that nothing is known.
struct ResourceReport {
    // For each value: 0 if it is unknown, or else 1 + its number of steps. Small numbers take one byte on the wire.
    std::array<std::uint32_t, resource_count> codes{};

    // Time since the measurement.
    std::uint32_t age_s = 0;

    // NAN if the value is unknown, or outside the range of its type.
    double at(std::size_t index) const {
        const ResourceInfo &info = resource_table[index];
        const double value = (static_cast<double>(codes[index]) - 1) / info.steps_per_unit;
        const bool up_to_one = info.type == ResourceType::ratio || info.type == ResourceType::flag;
        return value < 0 || (up_to_one && value > 1) ? NAN : value;
    }
    double operator[](Resource resource) const { return at(static_cast<std::size_t>(resource)); }

    // NAN and negative values are stored as unknown. A value that is too large is stored as the largest one.
    void set(Resource resource, double value) {
        const auto index = static_cast<std::size_t>(resource);
        const ResourceInfo &info = resource_table[index];
        const double most = info.type == ResourceType::ratio ? info.steps_per_unit : UINT32_MAX - 1.0;
        const double steps = std::min(std::round(value * info.steps_per_unit), most);
        codes[index] = value >= 0 ? static_cast<std::uint32_t>(steps) + 1 : 0;
    }

    // Adds to the age. A negative time is ignored.
    ResourceReport older_by_ms(std::int64_t ms) const {
        const std::int64_t age = age_s + std::max<std::int64_t>(ms, 0) / 1000;
        return {codes, static_cast<std::uint32_t>(std::min<std::int64_t>(age, UINT32_MAX))};
    }

    bool empty() const { return codes == decltype(codes){}; }
    bool operator==(const ResourceReport &) const = default;
};

} // namespace pg_ha
