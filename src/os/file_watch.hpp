// SPDX-License-Identifier: PostgreSQL
//
// Notices that files have changed, also behind symbolic links. A certificate and its key are written one after the
// other, so a change is reported only when all files have stayed the same for a second.
#pragma once

#include <chrono>
#include <string>
#include <vector>

namespace pg_ha::os {

// Changes with the file's content, owner and mode, and with a directory's entries.
std::string stamp_of(const std::string &path);

class FileWatch {
public:
    using Clock = std::chrono::steady_clock;

    // Returns true once for each change. Another list of paths is no change, because its user loads those anyway.
    bool take_change(const std::vector<std::string> &paths, Clock::time_point now = Clock::now());

private:
    std::vector<std::string> paths_;
    std::string seen_;
    std::string reported_;
    Clock::time_point next_check_;
};

} // namespace pg_ha::os
