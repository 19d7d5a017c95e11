// SPDX-License-Identifier: PostgreSQL
#include "reason_codes.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

struct ReasonForms {
    Reason reason;
    const char *code;

    // Part of the column `reason` on servers of releases 1.0 and 1.1, which have no codes. A newer server keeps it
    // too, because it lacks the column until ALTER EXTENSION UPDATE.
    const char *released_text;
};

constexpr ReasonForms reason_forms[] = {
    {Reason::rejoining, "rewinding", "is being rewound"},
    {Reason::rejoining, "recloning", "is being cloned anew"},
    {Reason::lower_limits, "lower_limits", "not follow "},
    {Reason::read_replica, "read_replica", "pg_ha.voter is off"},
    {Reason::removal_planned, "removal_planned", "is due for removal"},
    {Reason::link_refused, "link_refused", "its address answers, but"},
    {Reason::delayed, "delayed", "delayed standby"},
    {Reason::awaits_delay, "awaits_delay", "streams after its delay"},
    {Reason::slots_at_risk, "slots_at_risk", "a failover may lose these"},
    {Reason::slots_lost, "slots_lost", "were lost with a former primary"},
};

} // namespace

bool has_reason(const Answer &members, std::size_t row, Reason reason) {
    const std::optional<std::string> codes = members.get(row, "reason_codes");
    return std::ranges::any_of(reason_forms, [&](const ReasonForms &forms) {
        if (forms.reason != reason)
            return false;
        if (!codes)
            return members.text(row, "reason").find(forms.released_text) != std::string::npos;
        std::string list = *codes; // such as {rewinding,read_replica}
        std::ranges::replace_if(
            list, [](char c) { return c == '{' || c == '}'; }, ',');
        return list.find("," + std::string(forms.code) + ",") != std::string::npos;
    });
}

} // namespace pg_ha::cli
