// SPDX-License-Identifier: PostgreSQL
#include "memory.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <unistd.h>

namespace pg_ha::router {

std::size_t used_memory_bytes() {
    std::size_t mapped = 0;
    std::size_t resident = 0;
    std::size_t of_files = 0;
    std::ifstream("/proc/self/statm") >> mapped >> resident >> of_files;
    return (resident - of_files) * static_cast<std::size_t>(getpagesize());
}

std::size_t default_memory_limit() {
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

} // namespace pg_ha::router
