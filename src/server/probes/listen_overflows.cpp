// SPDX-License-Identifier: PostgreSQL
#include "listen_overflows.hpp"

#include <fstream>
#include <sstream>

namespace pg_ha {

// Each group has a line of names and a line of values.
std::optional<std::uint64_t> parse_listen_overflows(std::istream &netstat) {
    for (std::string names, values; std::getline(netstat, names) && std::getline(netstat, values);) {
        std::istringstream name_list(names);
        std::istringstream value_list(values);
        std::uint64_t count = 0;
        for (std::string name, value; name_list >> name && value_list >> value;)
            if (name == "ListenOverflows" && std::istringstream(value) >> count)
                return count;
    }
    return std::nullopt;
}

void ListenOverflows::update(Instant now) {
    if (now - read_at_ < std::chrono::seconds(1))
        return;
    read_at_ = now;
    std::ifstream netstat("/proc/net/netstat");
    const std::optional<std::uint64_t> count = parse_listen_overflows(netstat);
    if (count && count_ && *count > *count_)
        grew_at_ = now;
    count_ = count;
    recent_ = grew_at_ != long_ago && now - grew_at_ < std::chrono::seconds(10);
}

} // namespace pg_ha
