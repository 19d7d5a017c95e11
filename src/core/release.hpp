// SPDX-License-Identifier: PostgreSQL
//
// The oldest release that this one runs beside, and the one refusal that every program has for an older one.
#pragma once

#include "version.hpp"

#include <string>

namespace pg_ha {

// Release 1.6 as the resource pg_ha_version reports it.
inline constexpr int oldest_release_number = 10600;

// `release` is as exact as the evidence, such as "1.5" or "1.3 or earlier".
inline std::string too_old(const std::string &who, const std::string &release) {
    return who + " runs pg_ha " + release + ", and pg_ha " + library_version + " works only beside 1.6 or later";
}

inline constexpr const char *too_old_hint =
    "Update all members and routers to 1.6 first. Or stop all members, and start them with 2.0.";

} // namespace pg_ha
