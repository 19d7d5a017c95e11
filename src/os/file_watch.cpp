// SPDX-License-Identifier: PostgreSQL
#include "file_watch.hpp"

#include <sys/stat.h>

namespace pg_ha::os {

std::string stamp_of(const std::string &path) {
    struct stat status = {};
    if (::stat(path.c_str(), &status) != 0)
        return "missing";
    return std::to_string(status.st_ino) + "@" + std::to_string(status.st_ctim.tv_sec) + "." +
           std::to_string(status.st_ctim.tv_nsec);
}

bool FileWatch::take_change(const std::vector<std::string> &paths, Clock::time_point now) {
    if (now < next_check_ && paths == paths_)
        return false;
    next_check_ = now + std::chrono::seconds(1);
    std::string stamps;
    for (const std::string &path : paths)
        stamps += stamp_of(path) + " ";
    const bool has_changed = stamps == seen_ && stamps != reported_;
    if (has_changed || paths != paths_)
        reported_ = stamps;
    seen_ = stamps;
    paths_ = paths;
    return has_changed;
}

} // namespace pg_ha::os
