// SPDX-License-Identifier: PostgreSQL
//
// The directory that keeps a crashed primary from starting without pg_ha (src/server/start/library_guard.hpp).
#pragma once

namespace pg_ha {

// Relative to the data directory. PostgreSQL's error quotes the name, so the name is the hint. pg_hactl leave removes
// it with pg_ha's slots, by its prefix.
inline constexpr char library_guard_path[] = "pg_replslot/pg_ha_member.add_pg_ha_to_shared_preload_libraries";

} // namespace pg_ha
