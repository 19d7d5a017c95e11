// SPDX-License-Identifier: PostgreSQL
//
// Scheduled backups and restore tests (docs/backups.md): what _PG_init calls. The server decides when and where they
// run, and shows the results. pg_hactl does the work.
#pragma once

#include "config/config.hpp"

namespace pg_ha::backup {

void define_settings();
config::Guest scheduler();

// For hooks.cpp.
void request_state();
void create_state();
void publish_first_status();

} // namespace pg_ha::backup
