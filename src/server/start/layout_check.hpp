// SPDX-License-Identifier: PostgreSQL
//
// Stops the start of a server whose structs differ from the headers that pg_ha was built with (docs/internals.md).
#pragma once

namespace pg_ha {

// From _PG_init, after pg_ha's settings are defined and before anything else uses those structs.
void check_layout_of_settings();
// For hooks.cpp.
void check_layout_of_shared_memory();

} // namespace pg_ha
