// SPDX-License-Identifier: PostgreSQL
//
// Remembers that a second server claims a member's name. A restart of that member can look the same for a moment,
// so it must never report a single sighting.
#pragma once

#include <chrono>
#include <string>

namespace pg_ha {

class CopyWatch {
public:
    using Time = std::chrono::steady_clock::time_point;

    void observe(const std::string &name, const std::string &address, Time now) {
        if (!is_recent(now))
            first_seen_ = now;
        last_seen_ = now;
        claim_ = name + ", from " + address;
    }

    // Returns the name and the address, or an empty string.
    std::string claim(Time now) const { return is_recent(now) && last_seen_ - first_seen_ >= confirmed ? claim_ : ""; }

private:
    static constexpr std::chrono::seconds confirmed{10};

    // A refused server dials again within 10 s.
    static constexpr std::chrono::seconds forgotten{12};

    bool is_recent(Time now) const { return !claim_.empty() && now - last_seen_ < forgotten; }

    std::string claim_;
    Time first_seen_, last_seen_;
};

} // namespace pg_ha
