// SPDX-License-Identifier: PostgreSQL
//
// Reads the column reason_codes of ha_members.
#pragma once

#include "client/session.hpp"

namespace pg_ha::cli {

enum class Reason {
    rejoining,
    lower_limits,
    read_replica,
    removal_planned,
    link_refused,
    delayed,
    awaits_delay,
    stalled,
    slots_at_risk,
    slots_lost
};

bool has_reason(const Answer &members, std::size_t row, Reason reason);

} // namespace pg_ha::cli
