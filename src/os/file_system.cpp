// SPDX-License-Identifier: PostgreSQL
#include "file_system.hpp"

#include "descriptor.hpp"
#include "files.hpp"
#include "process.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <fcntl.h>
#include <set>
#include <sstream>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

namespace pg_ha::os {

namespace {

// The values of f_type, as listed in statfs(2).
constexpr std::uint32_t tmpfs_type = 0x01021994;
constexpr std::uint32_t overlay_type = 0x794c7630;

// ext4, XFS, Btrfs and tmpfs. FUSE, for example, does not pass the call on.
constexpr std::array<std::uint32_t, 4> types_with_syncfs = {0xEF53, 0x58465342, 0x9123683E, tmpfs_type};

// 0 if it is not known.
std::uint32_t type_of(const std::string &path) {
    struct statfs info {};
    return ::statfs(path.c_str(), &info) == 0 ? static_cast<std::uint32_t>(info.f_type) : 0;
}

// Earlier kernels do not report all errors of syncfs().
bool is_linux_5_17_or_later() {
    utsname system{};
    std::pair version(0, 0);
    char dot = 0;
    if (::uname(&system) == 0)
        std::istringstream(system.release) >> version.first >> dot >> version.second;
    return version >= std::pair(5, 17);
}

void sync_tree(const std::string &path, std::set<dev_t> &synced) {
    leave_if_stopped();
    struct stat info {};
    if (::lstat(path.c_str(), &info) != 0)
        fail("stat", path);
    if (S_ISREG(info.st_mode) && !synced.contains(info.st_dev))
        sync_file(path);
    if (!S_ISDIR(info.st_mode) || path.ends_with("/lost+found"))
        return;
    if (!synced.contains(info.st_dev) && has_reliable_syncfs(path)) {
        const Fd directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
        if (directory.get() < 0 || ::syncfs(directory.get()) != 0)
            fail("flush the file system of", path);
        synced.insert(info.st_dev);
    }
    for (const std::string &name : entries(path)) // a subdirectory may be a mount point
        sync_tree(std::string(path).append("/").append(name), synced);
    if (!synced.contains(info.st_dev))
        os::sync_directory(path);
}

} // namespace

bool is_in_memory(const std::string &path) { return type_of(path) == tmpfs_type; }

bool is_on_overlay(const std::string &path) { return type_of(path) == overlay_type; }

bool has_reliable_syncfs(const std::string &path) {
    return is_linux_5_17_or_later() && std::ranges::count(types_with_syncfs, type_of(path)) > 0;
}

void sync_trees(const std::vector<std::string> &directories) {
    std::set<dev_t> synced;
    for (const std::string &directory : directories)
        sync_tree(real_path(directory), synced);
}

} // namespace pg_ha::os
