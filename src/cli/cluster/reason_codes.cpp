// SPDX-License-Identifier: PostgreSQL
#include "reason_codes.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::pair<Reason, const char *> reason_codes[] = {
    {Reason::rejoining, "rewinding"},
    {Reason::rejoining, "recloning"},
    {Reason::lower_limits, "lower_limits"},
    {Reason::read_replica, "read_replica"},
    {Reason::removal_planned, "removal_planned"},
    {Reason::link_refused, "link_refused"},
    {Reason::delayed, "delayed"},
    {Reason::awaits_delay, "awaits_delay"},
    {Reason::stalled, "stalled"},
    {Reason::slots_at_risk, "slots_at_risk"},
    {Reason::slots_lost, "slots_lost"},
};

} // namespace

bool has_reason(const Answer &members, std::size_t row, Reason reason) {
    std::string list = members.text(row, "reason_codes"); // such as {rewinding,read_replica}
    std::ranges::replace_if(
        list, [](char c) { return c == '{' || c == '}'; }, ',');
    return std::ranges::any_of(reason_codes, [&](const auto &known) {
        return known.first == reason && list.find("," + std::string(known.second) + ",") != std::string::npos;
    });
}

} // namespace pg_ha::cli
