// SPDX-License-Identifier: PostgreSQL
//
// Scheduled backups and restore tests (docs/backups.md): what _PG_init calls. The server decides when and where they
// run, and shows the results. pg_hactl does the work.
#pragma once

namespace pg_ha::backup {

void define_settings();
void install();

} // namespace pg_ha::backup
