// SPDX-License-Identifier: PostgreSQL
//
// The steps of ha_restart() that ha_join() also takes before begin_restart(). Both may raise an ERROR.
#pragma once

namespace pg_ha {

void require_restart_in_place();

// Stores the settings that the server falls back to.
void prepare_restart_in_place();

} // namespace pg_ha
