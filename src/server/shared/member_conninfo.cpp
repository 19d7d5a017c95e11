// SPDX-License-Identifier: PostgreSQL
#include "member_conninfo.hpp"

#include "driver/conninfo_value.hpp"
#include "shmem.hpp"

#include <memory>
#include <span>

namespace pg_ha {

std::string linked_address(const std::string &host) {
    const auto snapshot = std::make_unique<Snapshot>();
    if (!read_snapshot(snapshot.get()))
        return "";
    for (const MemberRow &member : std::span(snapshot->members, snapshot->member_count))
        if (host == member.postgres_host && member.address[0] != '\0')
            return member.address;
    return "";
}

std::string host_keywords(const std::string &host) {
    const std::string address = linked_address(host);
    if (address.empty())
        return " host=" + quote_conninfo(host);
    return " host=" + quote_conninfo(host + "," + host) + " hostaddr=" + quote_conninfo(address + ",");
}

} // namespace pg_ha
