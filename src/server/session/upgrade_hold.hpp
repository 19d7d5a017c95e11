// SPDX-License-Identifier: PostgreSQL
//
// Keeps every process out of the databases until "pg_hactl upgrade" admits clients. Even a reader or autovacuum can
// change a page, and the old version could then no longer use the file. WAL streaming needs no database, and goes on.
#pragma once

namespace pg_ha {

void upgrade_hold_install(); // from _PG_init

} // namespace pg_ha
