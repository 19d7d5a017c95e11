// SPDX-License-Identifier: PostgreSQL
//
// Makes a member's recovery ignore requests for a promotion that do not come from the node worker.
#pragma once

namespace pg_ha {

void promotion_guard_install(); // from _PG_init

} // namespace pg_ha
