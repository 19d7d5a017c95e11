// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl create and ha_invite() must not raise the limits of a server that has standbys, which would pause their WAL
// replay.
#pragma once

namespace pg_ha {

// For a server that is alone in its cluster, or in none.
inline constexpr const char *has_standbys_query =
    "SELECT EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE backend_type = 'walsender' AND datid IS NULL)"
    " OR EXISTS (SELECT FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical' AND slot_name !~ '^pg_ha')";

} // namespace pg_ha
