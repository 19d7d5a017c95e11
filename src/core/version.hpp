// SPDX-License-Identifier: PostgreSQL
//
// The version as all programs name it; pg_ha.control has it for PostgreSQL.
#pragma once

namespace pg_ha {

inline constexpr const char *library_version = "2.0";

} // namespace pg_ha
