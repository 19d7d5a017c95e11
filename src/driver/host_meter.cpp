// SPDX-License-Identifier: PostgreSQL
//
// An unreadable file or a missing key yields NAN, which passes through the arithmetic and is stored as unknown.
// So does the negative rate of a counter that was reset.
#include "host_meter.hpp"

#include "os/files.hpp"

#include <charconv>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr double sources_valid_s = 30;
constexpr std::size_t cpu_number_max = 8191;
constexpr double sector_bytes = 512;

// Removes the text up to and including the separator, and returns it without the separator.
std::string_view take_until(std::string_view &text, char separator) {
    const std::string_view taken = text.substr(0, text.find(separator));
    text.remove_prefix(std::min(taken.size() + 1, text.size()));
    return taken;
}

// Removes blanks and an unsigned number from the front.
double take_number(std::string_view &text) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
    std::uint64_t number = 0;
    const auto [rest, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    text.remove_prefix(static_cast<std::size_t>(rest - text.data()));
    return error == std::errc() ? static_cast<double>(number) : NAN;
}

double first_number(std::string_view text) { return take_number(text); }

template <std::size_t count> std::array<double, count> first_numbers(std::string_view text) {
    std::array<double, count> numbers{};
    for (double &number : numbers)
        number = take_number(text);
    return numbers;
}

// The rest of the first line that begins with `key`.
std::string_view after_key(std::string_view text, std::string_view key) {
    while (!text.empty())
        if (const std::string_view line = take_until(text, '\n'); line.starts_with(key))
            return line.substr(key.size());
    return {};
}

// From a list such as "0-3,8".
std::vector<bool> cpu_set(std::string_view list) {
    std::vector<bool> cpus;
    while (!list.empty()) {
        std::string_view range = take_until(list, ',');
        const double first = first_number(take_until(range, '-'));
        const double last = range.empty() ? first : first_number(range);
        if (!(first <= last && last <= cpu_number_max))
            return {};
        cpus.resize(std::max(cpus.size(), static_cast<std::size_t>(last) + 1));
        for (auto cpu = static_cast<std::size_t>(first); cpu <= static_cast<std::size_t>(last); ++cpu)
            cpus[cpu] = true;
    }
    return cpus;
}

bool names_controller(std::string_view controllers, std::string_view wanted) {
    while (!controllers.empty())
        if (take_until(controllers, ',') == wanted)
            return true;
    return false;
}

// In cores. Version 2 of cgroups has one file, version 1 has two.
double cpu_quota_of(const std::string &cgroup, bool version_2) {
    if (!version_2)
        return first_number(os::read_text(cgroup + "/cpu.cfs_quota_us")) /
               first_number(os::read_text(cgroup + "/cpu.cfs_period_us"));
    const auto [quota, period] = first_numbers<2>(os::read_text(cgroup + "/cpu.max"));
    return quota / period;
}

double cpu_seconds_in(const std::string &usage_file) {
    const std::string text = os::read_text(usage_file);
    return usage_file.ends_with("cpu.stat") ? first_number(after_key(text, "usage_usec")) / 1e6
                                            : first_number(text) / 1e9;
}

// What the cgroup uses, without the page cache that the kernel can drop. Shared buffers are not part of that cache.
double memory_used_by(const std::string &cgroup) {
    const double current = first_number(os::read_text(cgroup + "/memory.current"));
    const bool version_2 = !std::isnan(current);
    const std::string statistics = os::read_text(cgroup + "/memory.stat");
    const std::string prefix = version_2 ? "" : "total_";
    return (version_2 ? current : first_number(os::read_text(cgroup + "/memory.usage_in_bytes"))) -
           first_number(after_key(statistics, prefix + "active_file ")) -
           first_number(after_key(statistics, prefix + "inactive_file "));
}

void measure_space(const std::string &directory, Resource size, Resource available, ResourceReport &report) {
    struct statvfs space {};
    if (::statvfs(directory.c_str(), &space) != 0 || space.f_blocks == 0)
        return;
    report.set(size, static_cast<double>(space.f_blocks) * static_cast<double>(space.f_frsize));
    report.set(available, static_cast<double>(space.f_bavail) * static_cast<double>(space.f_frsize));
}

} // namespace

HostMeter::HostMeter(std::string root, std::string data_directory, std::string wal_directory)
    : root_(std::move(root)), data_directory_(std::move(data_directory)), wal_directory_(std::move(wal_directory)) {}

// A limit on any ancestor applies. The walk ends at the mount point, which in a container is the container's cgroup.
void HostMeter::find_limits(const std::string &controllers, const std::string &path, Sources &found) const {
    const bool version_2 = controllers.empty();
    const std::string mount = root_ + "/sys/fs/cgroup";
    const auto in = [&mount, version_2](const char *controller, const std::string &cgroup) {
        return version_2 ? mount + cgroup : mount + "/" + controller + cgroup;
    };
    for (std::string cgroup = path == "/" ? "" : path;; cgroup.erase(cgroup.rfind('/'))) {
        double quota = NAN, limit = NAN;
        if (version_2 || names_controller(controllers, "cpu"))
            quota = cpu_quota_of(in("cpu", cgroup), version_2);
        if (version_2 || names_controller(controllers, "memory"))
            limit = first_number(
                os::read_text(in("memory", cgroup) + (version_2 ? "/memory.max" : "/memory.limit_in_bytes")));
        if (quota < found.cpu_quota) {
            found.cpu_quota = quota;
            found.cpu_usage_file = in("cpuacct", cgroup) + (version_2 ? "/cpu.stat" : "/cpuacct.usage");
        }
        if (limit < found.memory_limit) {
            found.memory_limit = limit;
            found.memory_cgroup = in("memory", cgroup);
        }
        // The innermost cgroup with a limit counts the stalls that its own limits and those above it cause.
        if (version_2 && (quota > 0 || limit > 0) && found.pressure_suffix.empty()) {
            found.pressure_prefix = mount + cgroup + "/";
            found.pressure_suffix = ".pressure";
        }
        if (cgroup.find('/') == std::string::npos)
            return;
    }
}

HostMeter::Sources HostMeter::find_sources() const {
    Sources found;
    found.cpus = cpu_set(after_key(os::read_text(root_ + "/proc/self/status"), "Cpus_allowed_list:"));
    found.pressure_prefix = root_ + "/proc/pressure/";
    const std::string cgroups = os::read_text(root_ + "/proc/self/cgroup");
    for (std::string_view rest = cgroups; !rest.empty();) {
        std::string_view line = take_until(rest, '\n'); // number:controllers:path
        take_until(line, ':');
        const std::string controllers(take_until(line, ':'));
        find_limits(controllers, std::string(line), found);
    }
    for (const std::string &directory : {data_directory_, wal_directory_}) {
        struct stat status {};
        if (::stat(directory.c_str(), &status) != 0)
            continue;
        const std::string file = root_ + "/sys/dev/block/" + std::to_string(major(status.st_dev)) + ":" +
                                 std::to_string(minor(status.st_dev)) + "/stat";
        if (::access(file.c_str(), R_OK) == 0 && (found.devices.empty() || found.devices.front() != file))
            found.devices.push_back(file);
    }
    return found;
}

// Time that the hypervisor has stolen counts as used, and time spent waiting for I/O as idle.
void HostMeter::measure_cpu(Counters &now, ResourceReport &report) const {
    const std::string statistics = os::read_text(root_ + "/proc/stat");
    double cores = 0;
    now.cpu_ticks = now.cpu_idle_ticks = 0;
    std::string_view rest = statistics;
    take_until(rest, '\n'); // the sum over all CPUs
    while (rest.starts_with("cpu")) {
        const auto [cpu, user, nice, system, idle, iowait, irq, softirq, steal] =
            first_numbers<9>(take_until(rest, '\n').substr(3));
        const std::vector<bool> &allowed = sources_.cpus;
        if (!allowed.empty() && !(cpu < static_cast<double>(allowed.size()) && allowed[static_cast<std::size_t>(cpu)]))
            continue;
        ++cores;
        now.cpu_ticks += user + nice + system + idle + iowait + irq + softirq + steal;
        now.cpu_idle_ticks += idle + iowait;
    }
    if (sources_.cpu_quota < cores) {
        now.cgroup_cpu = cpu_seconds_in(sources_.cpu_usage_file);
        const double cores_used = (now.cgroup_cpu - before_.cgroup_cpu) / (now.at - before_.at);
        report.set(Resource::cpu_cores, sources_.cpu_quota);
        report.set(Resource::cpu_used, cores_used / sources_.cpu_quota);
    } else if (cores > 0) {
        const double ticks = now.cpu_ticks - before_.cpu_ticks, idle = now.cpu_idle_ticks - before_.cpu_idle_ticks;
        report.set(Resource::cpu_cores, cores);
        report.set(Resource::cpu_used, ticks > 0 ? std::max(ticks - idle, 0.0) / ticks : NAN);
    }
}

// A cgroup cannot get more than the host has left, whatever its limit.
void HostMeter::measure_memory(ResourceReport &report) const {
    const std::string host = os::read_text(root_ + "/proc/meminfo");
    double size = first_number(after_key(host, "MemTotal:")) * 1024;
    double available = first_number(after_key(host, "MemAvailable:")) * 1024;
    if (sources_.memory_limit < size) {
        size = sources_.memory_limit;
        const double left = size - memory_used_by(sources_.memory_cgroup);
        available = std::isnan(left) ? left : std::fmin(std::clamp(left, 0.0, size), available);
    }
    report.set(Resource::memory_size, size);
    report.set(Resource::memory_available, available);
}

// From the totals, because the kernel's shortest average lags by ten seconds.
void HostMeter::measure_pressure(Counters &now, ResourceReport &report) const {
    const auto measure = [&](const char *name, double Counters::*stall, Resource resource) {
        const std::string text = os::read_text(sources_.pressure_prefix + name + sources_.pressure_suffix);
        const std::string_view some = after_key(text, "some ");
        now.*stall = first_number(some.substr(some.rfind('=') + 1)) / 1e6;
        report.set(resource, (now.*stall - before_.*stall) / (now.at - before_.at));
    };
    measure("cpu", &Counters::cpu_stall, Resource::cpu_pressure);
    measure("memory", &Counters::memory_stall, Resource::memory_pressure);
    measure("io", &Counters::io_stall, Resource::io_pressure);
}

void HostMeter::measure_io(Counters &now, ResourceReport &report) const {
    if (sources_.devices.empty())
        return;
    const double elapsed = now.at - before_.at;
    double busy = NAN;
    now.read_bytes = now.written_bytes = 0;
    for (std::size_t i = 0; i < sources_.devices.size(); ++i) {
        constexpr std::size_t sectors_read = 2, sectors_written = 6, busy_ms = 9;
        const auto fields = first_numbers<busy_ms + 1>(os::read_text(sources_.devices[i]));
        now.read_bytes += fields[sectors_read] * sector_bytes;
        now.written_bytes += fields[sectors_written] * sector_bytes;
        now.device_busy[i] = fields[busy_ms] / 1e3;
        busy = std::fmax(busy, (now.device_busy[i] - before_.device_busy[i]) / elapsed);
    }
    report.set(Resource::disk_read_rate, (now.read_bytes - before_.read_bytes) / elapsed);
    report.set(Resource::disk_write_rate, (now.written_bytes - before_.written_bytes) / elapsed);
    report.set(Resource::disk_busy, busy);
}

ResourceReport HostMeter::measure(double now) {
    if (now >= sources_due_) {
        Sources found = find_sources();
        if (found != sources_)
            before_ = {};
        sources_ = std::move(found);
        sources_due_ = now + sources_valid_s;
    }
    ResourceReport report;
    Counters counters;
    counters.at = now;
    measure_cpu(counters, report);
    measure_memory(report);
    measure_pressure(counters, report);
    measure_io(counters, report);
    measure_space(data_directory_, Resource::data_disk_size, Resource::data_disk_free, report);
    measure_space(wal_directory_, Resource::wal_disk_size, Resource::wal_disk_free, report);
    before_ = counters;
    return report;
}

} // namespace pg_ha
