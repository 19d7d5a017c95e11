// SPDX-License-Identifier: PostgreSQL
//
// One standby, one WAL stream.
#pragma once

namespace pg_ha {

// Of a walsender that has authenticated, before its first command.  Returns when no other walsender speaks for the
// standby of this name; raises FATAL if one stays.  The result is false if the name is known to be no member's.
bool replace_namesake(const char *name);

} // namespace pg_ha
