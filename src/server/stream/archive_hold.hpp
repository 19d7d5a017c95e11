// SPDX-License-Identifier: PostgreSQL
//
// Lets the archiver copy history files, but no WAL. See archive_hold.cpp.
#pragma once

namespace pg_ha {

// For the postmaster: a hold ends with the server, so it cannot block a later start without pg_ha.
void archive_hold_install();

// Both may be repeated, and neither raises.
void hold_wal_archiving();
void release_wal_archiving();

} // namespace pg_ha
