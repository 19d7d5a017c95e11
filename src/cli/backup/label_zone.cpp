// SPDX-License-Identifier: PostgreSQL
#include "label_zone.hpp"

#include <algorithm>
#include <ctime>

namespace pg_ha::cli {

std::string label_zone(const std::vector<std::string> &labels, std::int64_t now) {
    constexpr std::int64_t offset_max = 86'400; // POSIX's limit
    std::int64_t offset = 0;
    for (const std::string &label : labels) {
        std::tm time{};
        if (::strptime(label.c_str() + (label.find('_') + 1), "%Y%m%d-%H%M%S", &time) != nullptr)
            offset = std::clamp<std::int64_t>(::timegm(&time) - now, offset, offset_max);
    }
    if (offset == 0)
        return "UTC";
    offset++;
    return "UTC-" + std::to_string(offset / 3600) + ":" + std::to_string(offset / 60 % 60) + ":" +
           std::to_string(offset % 60);
}

} // namespace pg_ha::cli
