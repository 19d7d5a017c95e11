// SPDX-License-Identifier: PostgreSQL
//
// Makes a member's recovery ignore requests for a promotion that do not come from the node worker.
#pragma once

namespace pg_ha {

// For hooks.cpp. Acts once, and only in the startup process. PostgreSQL's signal handlers must be installed.
void guard_startup_process();

} // namespace pg_ha
