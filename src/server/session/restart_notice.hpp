// SPDX-License-Identifier: PostgreSQL
//
// pg_ha makes a server a standby by a crash restart. PostgreSQL would then warn every client of a crashed process and
// of corrupted shared memory. These sessions get the real reason instead, with the same SQLSTATE.
#pragma once

namespace pg_ha {

// For hooks.cpp.
void replace_quit_handler();

} // namespace pg_ha
