// SPDX-License-Identifier: PostgreSQL
#include "flush.hpp"

#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

#include <algorithm>
#include <filesystem>

namespace pg_ha {
inline namespace member_files {

std::vector<std::string> directories_of(const std::string &data) {
    std::vector<std::string> links = {data + "/pg_wal"};
    const std::string tablespaces = data + "/pg_tblspc/";
    for (const std::string &oid : os::entries(tablespaces))
        links.push_back(tablespaces + oid);
    std::vector<std::string> directories = {data};
    for (const std::string &link : links)
        if (!os::link_target(link).empty() && std::filesystem::exists(link))
            directories.push_back(link);
    return directories;
}

// PostgreSQL finds other file systems only by the links of directories_of().
const char *init_sync_method(const std::string &data) {
    const auto is_elsewhere = [&data](const std::string &name) {
        const std::string path = data + "/" + name;
        return os::link_target(path).empty() ? os::is_mount_point(path)
                                             : name != "pg_wal" && !os::on_one_disk(data, path);
    };
    const bool is_reliable = std::ranges::all_of(directories_of(data), os::has_reliable_syncfs) &&
                             std::ranges::none_of(os::entries(data), is_elsewhere);
    return is_reliable ? "syncfs" : "fsync";
}

} // namespace member_files
} // namespace pg_ha
