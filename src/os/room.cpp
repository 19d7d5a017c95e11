// SPDX-License-Identifier: PostgreSQL
#include "room.hpp"

#include "files.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <system_error>

namespace pg_ha::os {

void RoomNeeded::add(const std::string &place, std::uint64_t bytes) {
    const std::string there = existing_part_of(place);
    struct stat info;
    if (::stat(there.c_str(), &info) != 0)
        throw std::system_error(errno, std::generic_category(), "could not stat \"" + there + "\"");
    Need &need = needs_[info.st_dev];
    if (need.place.empty())
        need.place = there;
    need.bytes += bytes;
}

bool on_one_disk(const std::string &one, const std::string &other) {
    struct stat a, b;
    return ::stat(one.c_str(), &a) == 0 && ::stat(other.c_str(), &b) == 0 && a.st_dev == b.st_dev;
}

// Linux reports the attribute from version 5.8.
bool is_mount_point(const std::string &path) {
    struct statx info = {};
    if (::statx(AT_FDCWD, path.c_str(), 0, STATX_TYPE, &info) != 0)
        return false;
    return (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 || (S_ISDIR(info.stx_mode) && !on_one_disk(path, path + "/.."));
}

std::optional<Shortage> RoomNeeded::shortage(unsigned spare_percent) const {
    for (const auto &[device, need] : needs_) {
        const std::uint64_t wanted = need.bytes + need.bytes / 100 * spare_percent, free = free_bytes(need.place);
        if (free < wanted)
            return Shortage{need.place, wanted, free};
    }
    return std::nullopt;
}

} // namespace pg_ha::os
