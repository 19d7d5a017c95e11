// SPDX-License-Identifier: PostgreSQL
#include "kept_data.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>
#include <unistd.h>

namespace pg_ha {
inline namespace member_files {

namespace {

// The two paths to which a suffix is appended: beside the data directory, and inside it.
std::array<std::string, 2> kept_stems(const std::string &data) {
    const std::string real = std::filesystem::weakly_canonical(data).string();
    return {real, real + "/" + kept_data_name + "/pgsql_tmp"};
}

bool is_kept_inside(const std::string &path) {
    return std::filesystem::path(parent_of(path)).filename() == kept_data_name;
}

} // namespace

bool keeps_data_inside(const std::string &directory) {
    return os::exists(directory) &&
           (os::is_mount_point(directory) || ::access(parent_of(os::real_path(directory)).c_str(), W_OK | X_OK) != 0);
}

std::string kept_directory(const std::string &data, const std::string &suffix) {
    const auto [beside, inside] = kept_stems(data);
    const bool is_inside = os::exists(inside + suffix) || (!os::exists(beside + suffix) && keeps_data_inside(beside));
    return (is_inside ? inside : beside) + suffix;
}

std::vector<std::string> kept_suffixes(const std::string &data, const std::string &prefix) {
    std::set<std::string> suffixes;
    for (const std::string &stem : kept_stems(data)) {
        const std::string parent = parent_of(stem);
        const std::string name = std::filesystem::path(stem).filename();
        if (::access(parent.c_str(), R_OK) == 0)
            for (const std::string &entry : os::entries(parent))
                if (entry.starts_with(name + prefix))
                    suffixes.insert(entry.substr(name.size()));
    }
    return {suffixes.begin(), suffixes.end()};
}

void make_kept_directory(const std::string &path) {
    if (is_kept_inside(path))
        os::make_directory(parent_of(path), 0700);
    os::make_directory(path, 0700);
}

void remove_kept_directory(const std::string &path) {
    os::remove_tree(path);
    if (is_kept_inside(path))
        ::rmdir(parent_of(path).c_str()); // fails while other data is kept
}

std::uint64_t bytes_in_use(const std::string &data) {
    const std::string kept = data + "/" + kept_data_name;
    const std::uint64_t all = os::tree_bytes(data);
    return all - std::min(all, os::exists(kept) ? os::tree_bytes(kept) : 0);
}

} // namespace member_files
} // namespace pg_ha
