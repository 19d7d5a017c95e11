// SPDX-License-Identifier: PostgreSQL
//
// The files in a data directory by which "pg_hactl upgrade" controls a server. They are files because they must outlast
// a power loss, and apply before the first session.
#pragma once

namespace pg_ha {

// Holds the Unix time until which routers let their clients wait for a server.
inline constexpr char upgrade_notice_file[] = "pg_ha.upgrade_notice";

// Only pg_upgrade may start the server.
inline constexpr char upgrade_stop_file[] = "pg_ha.upgrade_stop";

// No process may open a database, because its tables still share their files with the old version.
inline constexpr char upgrade_hold_file[] = "pg_ha.upgrade_hold";

// The exception is a superuser's session with this application_name.
inline constexpr char upgrade_application_name[] = "pg_hactl upgrade";

// The primary was shut down cleanly, and its next start continues its term.
inline constexpr char upgrade_resume_file[] = "pg_ha.upgrade_resume";

// What the old version's routed backends have left for their sessions (server/routed/link/upgrade_notes.hpp).
inline constexpr char upgrade_sessions_file[] = "pg_ha.upgrade_sessions";

} // namespace pg_ha
