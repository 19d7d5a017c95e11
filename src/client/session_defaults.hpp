// SPDX-License-Identifier: PostgreSQL
//
// The settings that every SQL session of our programs overrides. A site's defaults, in postgresql.conf or for a role
// or database, must neither change a result nor end the session.
#pragma once

#include <string>

namespace pg_ha {
inline namespace client {

// SET commands for one simple query. They take no snapshot, so they also work on a standby whose default isolation is
// serializable. They are not startup options, because PgBouncer refuses those.
std::string session_defaults(int server_version, const std::string &server_encoding);

// Drops a default role, unless the session would lose privileges by that.
inline constexpr const char *reset_default_role =
    "SELECT pg_catalog.set_config('role', 'none', false) FROM pg_catalog.pg_roles s, pg_catalog.pg_roles c"
    " WHERE s.rolname = SESSION_USER AND c.rolname = CURRENT_USER AND s.oid <> c.oid"
    " AND (s.rolsuper OR NOT c.rolsuper AND pg_catalog.pg_has_role(s.oid, c.oid, 'USAGE'))";

} // namespace client
} // namespace pg_ha
