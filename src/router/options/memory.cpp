// SPDX-License-Identifier: PostgreSQL
#include "memory.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

namespace pg_ha::router {

namespace {

// Beside those of --threads: two derive keys, and one resolves names.
constexpr std::size_t helper_threads = 3;

constexpr std::size_t usual_stack_bytes = std::size_t{8} << 20;
constexpr std::size_t default_bytes_min = std::size_t{16} << 20;

struct Usage {
    std::size_t mapped;
    std::size_t used;
};

Usage memory_usage() {
    std::size_t mapped = 0;
    std::size_t resident = 0;
    std::size_t of_files = 0;
    std::ifstream("/proc/self/statm") >> mapped >> resident >> of_files;
    const auto page = static_cast<std::size_t>(getpagesize());
    return {mapped * page, (resident - of_files) * page};
}

std::size_t soft_limit(decltype(RLIMIT_AS) resource) {
    rlimit limit{};
    getrlimit(resource, &limit);
    return limit.rlim_cur;
}

std::size_t share_of_host() {
    auto limit = static_cast<std::size_t>(sysconf(_SC_PHYS_PAGES) / 2 * getpagesize());
    std::ifstream groups("/proc/self/cgroup");
    for (std::string line; std::getline(groups, line);) {
        if (!line.starts_with("0::/"))
            continue;
        std::filesystem::path directory = "/sys/fs";
        for (const std::filesystem::path &part : std::filesystem::path("cgroup" + line.substr(3))) {
            directory /= part;
            if (std::size_t bytes = 0; std::ifstream(directory / "memory.max") >> bytes)
                limit = std::min(limit, bytes / 4 * 3);
        }
    }
    return limit;
}

} // namespace

std::size_t used_memory_bytes() { return memory_usage().used; }

std::size_t fit_memory_limit(std::size_t wanted, std::size_t threads) {
    const std::size_t stack = soft_limit(RLIMIT_STACK) != RLIM_INFINITY ? soft_limit(RLIMIT_STACK) : usual_stack_bytes;
    static const std::size_t taken = memory_usage().mapped + (threads + helper_threads) * stack;
    const std::size_t space = std::min(soft_limit(RLIMIT_AS), soft_limit(RLIMIT_DATA));
    // The allocator would reserve 64 MB of addresses for each thread.
    if (space != RLIM_INFINITY)
        mallopt(M_ARENA_MAX, 1);
    const std::size_t share_of_space = std::max((space - std::min(taken, space)) / 2, default_bytes_min);
    return wanted != 0 ? wanted : std::min(share_of_host(), share_of_space);
}

} // namespace pg_ha::router
